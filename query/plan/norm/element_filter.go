package norm

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// elementFilter evaluates a predicate once per distinct element of a batch.
type elementFilter struct {
	ctx    *fn.Context
	cond   plan.Expr
	passes map[string]bool
	key    []byte
}

func (k *elementFilter) keep(dst, elems *column.Vector) error {
	for i := range elems.N {
		v := elems.Value(i)
		k.key = column.AppendValueOf(k.key[:0], v)
		passes, known := k.passes[string(k.key)]
		if !known {
			truth, err := Evaluate(k.ctx, plan.OverLeaf(&plan.Leaf{Output: []plan.Expr{&plan.Const{Value: v}}}, k.cond), true)
			if err != nil {
				return err
			}
			passes = !truth.Null && truth.I != 0
			k.passes[string(k.key)] = passes
		}
		if passes {
			dst.Append(v)
		}
	}
	return nil
}

// ElementFilterFunc returns a function that keeps the elements of an array that satisfy cond, in
// which column 0 is the element. It evaluates cond by constant folding.
func ElementFilterFunc(name string, list schema.Type, cond plan.Expr) *fn.Func {
	return &fn.Func{
		Name: name, Args: []schema.Type{list}, Ret: list,
		Eval: func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
			out.Reset(list)
			k := elementFilter{ctx: ctx, cond: cond, passes: map[string]bool{}}
			for i := range n {
				if v := args[0].Value(i); !v.Null && (sel == nil || sel.Get(i)) {
					if err := k.keep(out.Elems, v.List); err != nil {
						return err
					}
				}
				out.Offsets, out.N = append(out.Offsets, uint32(out.Elems.N)), out.N+1
			}
			return nil
		},
	}
}
