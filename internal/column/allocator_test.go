package column

import (
	"context"
	"runtime/debug"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestVectorWithoutAccountMustFitInTheHeap(t *testing.T) {
	const limit = 128 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	grow := func(bytes int) error {
		return resource.Abortable(func() error { New(schema.Text, 0).Grow(1, bytes); return nil })
	}
	if err := grow(limit); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want an out-of-memory error", err)
	}
	New(schema.Text, 0).Grow(1, limit) // must not panic outside Abortable
	err := resource.Abortable(func() error {
		resource.Unabortable(func() { New(schema.Text, 0).Grow(1, limit) })
		return nil
	})
	if err != nil {
		t.Errorf("aborted inside Unabortable: %v", err)
	}
	if err := grow(limit / 2); err != nil {
		t.Errorf("the heap is full of garbage: %v", err)
	}
}

func TestEveryWayToGrowChecksTheHeap(t *testing.T) {
	const limit = 64 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	const rows = 2 * limit / 16
	repeat := func(add func(v *Vector)) {
		for v := New(schema.Interval, 0); v.N < rows; {
			add(v)
		}
	}
	for name, grow := range map[string]func(){
		"New":        func() { New(schema.Interval, rows) },
		"Resize":     func() { New(schema.Interval, 0).Resize(rows) },
		"Append":     func() { repeat(func(v *Vector) { v.Append(Value{Type: schema.Interval}) }) },
		"AppendNull": func() { repeat((*Vector).AppendNull) },
	} {
		if err := resource.Abortable(func() error { grow(); return nil }); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%s: got %v, want an out-of-memory error", name, err)
		}
	}
}

func TestAppendAllIsInterrupted(t *testing.T) {
	const rows = 100_000
	for _, x := range []Value{IntValue(schema.Int64, 1), TextValue("")} {
		ctx, cancel := context.WithCancelCause(t.Context())
		src := NewConst(x, rows).Flatten()
		v := NewCharged(resource.NewPool(1<<30).Open(ctx, 0, func(error) {}), x.Type, 2*rows)
		if v.AppendAll(src); v.N != rows || v.Value(rows-1).I != x.I {
			t.Errorf("%v: got %d rows that end with %v", x.Type, v.N, v.Value(v.N-1))
		}
		cancel(sqlerr.New(sqlerr.OutOfMemory, "evicted"))
		if err := resource.Abortable(func() error { v.AppendAll(src); return nil }); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%v: got %v, want the cause of the cancellation", x.Type, err)
		}
	}
}
