package exchange

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestPartitionerBuffersWithinMemoryLimit(t *testing.T) {
	const receivers, batches, rows, limit = 16, 100, 20, 32 << 20
	ctx, out := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(limit)}, &sizes{}
	p, err := NewPartitioner(ctx, &plan.Send{Filters: make([]*plan.RangeFilter, receivers)}, slices.Repeat([]Outlet{out}, receivers))
	if err != nil {
		t.Fatal(err)
	}
	text := column.NewConst(column.TextValue(strings.Repeat("x", 1000)), rows).Flatten()
	for range batches {
		if err := p.Add(&column.Batch{N: rows, Cols: []*column.Vector{text}}); err != nil {
			t.Fatal(err)
		}
	}
	if peak := ctx.Memory.Peak(); peak < int64(receivers*len(text.Data)) || peak > limit/8 {
		t.Errorf("the buffers were charged as %d bytes", peak)
	}
	if err := p.End(nil); err != nil || out.rows != receivers*batches*rows {
		t.Errorf("sent %d rows: %v", out.rows, err)
	}
}

// Buffering is optional, so a statement that is out of memory still sends its rows, in small batches.
func TestPartitionerWithoutMemory(t *testing.T) {
	const rows, limit = 1000, 1 << 20
	ctx, out := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(limit)}, &sizes{}
	var others resource.Buffers
	for n := int64(0); others.Cover(ctx.Memory, n) == nil; n += 1 << 10 {
	}
	p, err := NewPartitioner(ctx, &plan.Send{Filters: make([]*plan.RangeFilter, 1)}, []Outlet{out})
	if err != nil {
		t.Fatal(err)
	}
	row := column.NewConst(column.TextValue(strings.Repeat("x", 100)), 1).Flatten()
	for range rows {
		if err := p.Add(&column.Batch{N: 1, Cols: []*column.Vector{row}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.End(nil); err != nil || out.rows != rows || out.most < 1<<10 || out.most > 8<<10 {
		t.Errorf("sent %d rows in batches of up to %d bytes: %v", out.rows, out.most, err)
	}
	runtime.KeepAlive(&others)
}
