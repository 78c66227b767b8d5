package column

import (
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
