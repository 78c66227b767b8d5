package exchange

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestPartitionerChargesBufferedRows(t *testing.T) {
	const receivers, rows, width = 3, 100, 1000
	ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(0)}
	p, err := NewPartitioner(ctx, &plan.Send{Filters: make([]*plan.RangeFilter, receivers)}, make([]Outlet, receivers))
	if err != nil {
		t.Fatal(err)
	}
	text := column.NewConst(column.TextValue(strings.Repeat("x", width)), rows).Flatten()
	if err := p.Add(&column.Batch{N: rows, Cols: []*column.Vector{text}}); err != nil {
		t.Fatal(err)
	}
	if used := ctx.Memory.Used(); used < receivers*rows*width {
		t.Errorf("only %d bytes are charged", used)
	}
}
