package eval

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// That an error is of a wanted row is what keeps the rows behind a policy out of messages. So it is not left to each of
// a thousand functions: one that fails is asked again, and then has no other values to fail by.

// forWanted has f compute n rows of a type into out. If it fails, it gets the arguments of the rows of sel (nil: all) alone.
func forWanted(args []*column.Vector, n int, sel column.Bitmap, typ schema.Type, out *column.Vector, f func(args []*column.Vector) error) error {
	err := f(args)
	if err == nil || sel == nil || errors.Is(err, fn.ErrWide) {
		return err
	}
	for first := range n {
		if sel.Get(first) {
			return f(onlyWanted(args, n, sel, first))
		}
	}
	out.Reset(typ)
	for range n {
		out.AppendNull()
	}
	return nil
}

// onlyWanted returns copies of vectors in which one row of sel stands in the place of all that are not in it.
func onlyWanted(args []*column.Vector, n int, sel column.Bitmap, one int) []*column.Vector {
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
