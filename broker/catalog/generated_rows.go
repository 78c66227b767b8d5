package catalog

import (
	"cmp"
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// generateSlots bounds the memory of rows that are being generated, whose size is known only afterwards.
// The slots cannot belong to a Catalog, because a session can have one of its own.
var generateSlots resource.KeyedSlots

// generate calls build for rows of d that no other statement shares, and charges the statement for them.
func generate(ctx *fn.Context, d *relationDef, build batchIterator) (rows *column.Batch, err error) {
	if ctx == nil || ctx.Memory.Pool() == nil {
		return build()
	}
	// Each relation has its own slots, because some relations wait for other nodes.
	scope := fmt.Sprintf("%p %d", ctx.Memory.Pool(), d.OID)
	canceled := generateSlots.RunIn(ctx, scope, ctx.Memory.User(), func() {
		if rows, err = build(); rows != nil && err == nil {
			rows, err = chargeRows(ctx.Memory, rows)
		}
	})
	if canceled != nil {
		return nil, cmp.Or(ctx.Canceled(), canceled)
	}
	return rows, err
}

// chargeRows returns a view of rows that is charged to memory for as long as it is reachable.
func chargeRows(memory *resource.Account, rows *column.Batch) (*column.Batch, error) {
	out := &column.Batch{N: rows.N, Cols: make([]*column.Vector, len(rows.Cols))}
	for i, v := range rows.Attached(memory).Cols {
		view := *v
		view.ChargeTo(memory)
		if err := view.Settle(); err != nil {
			return nil, err
		}
		out.Cols[i] = &view
	}
	return out, nil
}

// chargeScans makes the lookups and the streaming scans of v, the relation d, use generate. It returns v.
func chargeScans(d *relationDef, v *plan.Virtual) *plan.Virtual {
	each := func(ctx *fn.Context, next batchIterator) batchIterator {
		if next == nil {
			return nil
		}
		return func() (*column.Batch, error) { return generate(ctx, d, next) }
	}
	find, where, batches := v.Find, v.Where, v.Batches
	v.Find = func(ctx *fn.Context, need []int, col int, keys *column.Vector) (*column.Batch, error) {
		return generate(ctx, d, func() (*column.Batch, error) { return find(ctx, need, col, keys) })
	}
	if where != nil {
		v.Where = func(ctx *fn.Context, need []int, filter plan.Expr) (batchIterator, error) {
			next, err := where(ctx, need, filter)
			return each(ctx, next), err
		}
	}
	if batches != nil {
		v.Batches = func(ctx *fn.Context, need []int) batchIterator { return each(ctx, batches(ctx, need)) }
	}
	return v
}
