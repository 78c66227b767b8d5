package stmt

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
)

// AsStored converts the first columns of b, which a query has selected for fields, to the form in which a table stores
// them. The forms differ only for multidimensional arrays. It does not modify b.
func AsStored(ctx *fn.Context, b *column.Batch, fields []schema.Field) (*column.Batch, error) {
	out := &column.Batch{N: b.N, Cols: slices.Clone(b.Cols)}
	for i := range fields {
		if t := fields[i].Type; t.ID == schema.TypeNested {
			out.Cols[i] = ctx.NewVector(t)
			if err := castfn.Cast(ctx, b.Cols[i], t, nil, out.Cols[i]); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}
