package eval

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Errors must only come from selected rows, or messages could leak rows hidden by row-level
// security. Instead of trusting every function to honor the selection, a failed call is retried
// with the unselected values masked.

// evalSelected calls f to compute n rows into out. If f fails and sel is not nil, it retries with
// only the values of selected rows.
func evalSelected(args []*column.Vector, n int, sel column.Bitmap, typ schema.Type, out *column.Vector, f func(args []*column.Vector) error) error {
	err := f(args)
	if err == nil || sel == nil || errors.Is(err, fn.ErrWide) {
		return err
	}
	for first := range n {
		if sel.Get(first) {
			return f(maskUnselected(args, n, sel, first))
		}
	}
	out.Reset(typ)
	for range n {
		out.AppendNull()
	}
	return nil
}

// maskUnselected returns a copy of args in which every unselected row is overwritten with the
// values of a selected row. The last parameter is the index of that row.
func maskUnselected(args []*column.Vector, n int, sel column.Bitmap, one int) []*column.Vector {
	out := make([]*column.Vector, len(args))
	for k, v := range args {
		if out[k] = v; v.Const {
			continue
		}
		out[k] = column.New(v.Type, n)
		for i := range n {
			if sel.Get(i) {
				out[k].AppendFrom(v, i)
			} else {
				out[k].AppendFrom(v, one)
			}
		}
	}
	return out
}
