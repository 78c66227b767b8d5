package exchange

import (
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// endlessRows returns the same batch forever.
type endlessRows struct {
	rel.Rows
	batch *column.Batch
}

func (r endlessRows) Next() (*column.Batch, error) { return r.batch, nil }

func TestStageChargesCopiesOfSharedColumns(t *testing.T) {
	text := column.NewConst(column.TextValue(strings.Repeat("x", 1<<20)), 1)
	array := column.NewConst(column.Value{Type: text.Type.AsList(), List: text.Flatten()}, 1)
	for _, v := range []*column.Vector{text, text.Flatten(), array, array.Flatten()} {
		ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(8 << 20)}
		rows := endlessRows{batch: &column.Batch{N: 1, Cols: slices.Repeat([]*column.Vector{v}, 20)}}
		err := send(ctx, &plan.Fragment{}, rows, nil, func(*column.Batch) error { return ErrReceiverDone })
		if sqlerr.Code(err) != sqlerr.OutOfMemory || ctx.Memory.Used() != 0 {
			t.Errorf("%v: got %v with %d bytes in use", v.Type, err, ctx.Memory.Used())
		}
	}
}
