package startree

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// A time or JSON column has too many distinct values to be a dimension. A tree splits on an expression
// over the column instead, such as time_bucket('5 min', at) or doc->>'kind'. A segment stores the
// expression's values in a hidden column that is named by dimensionKey.

var errNotComputable = errors.New("a computed dimension must be a scalar expression on one time or JSON column that does not depend on the session")

// maxComputedNodes limits the size of a computed dimension, and with it the work of looking for one in
// a query.
const maxComputedNodes = 64

// CompileStarTreeDimension implements segment.StarTreeCompiler.
func (c Compiler) CompileStarTreeDimension(t *schema.Table, expression string) (_ *segment.StarTreeExpression, err error) {
	defer sqlerr.RecoverAbort(&err)
	ctx := c.newContext(fn.Postgres)
	leaf, err := compiler.LeafOf(ctx, t, "SELECT ("+expression+"), count(*) FROM t GROUP BY 1")
	if err != nil {
		return nil, err
	}
	if leaf == nil || len(leaf.GroupBy) != 1 || len(leaf.Cols) != 1 {
		return nil, errNotComputable
	}
	e := leaf.GroupBy[0]
	key, ok := computedKey(e, leaf.Cols)
	if !ok {
		return nil, errNotComputable
	}
	if err := c.countKey(key); err != nil {
		return nil, err
	}
	prog, err := eval.Compile(e, nil)
	if err != nil {
		return nil, err
	}
	compute := func(v *column.Vector) (_ *column.Vector, err error) {
		defer sqlerr.RecoverAbort(&err)
		out, err := prog.Eval(ctx, &column.Batch{N: v.N, Cols: []*column.Vector{v}}, nil)
		if err != nil {
			return nil, err
		}
		if out.Wide() {
			return nil, errors.New("a numeric value has too many digits to be stored")
		}
		return out.Detached(), nil
	}
	return &segment.StarTreeExpression{Key: key, Column: leaf.Cols[0].ID, Type: e.Type(), Eval: compute}, nil
}

// computedKey returns the key of e if e can be a computed dimension.
func computedKey(e plan.Expr, cols []plan.LeafCol) (key string, ok bool) {
	var input *plan.ColRef
	nodes := 0
	unfit := plan.Contains(e, func(x plan.Expr) bool {
		ref, isRef := x.(*plan.ColRef)
		if isRef && input == nil {
			input = ref
		}
		nodes++
		return nodes > maxComputedNodes || isRef && ref.Index != input.Index
	})
	if unfit || input == nil || nodes == 1 || !isTime(input.Typ) && !isJSON(input.Typ) || !schema.CanSplitStarTree(e.Type()) {
		return "", false
	}
	return dimensionKey(e, cols)
}

func isJSON(t schema.Type) bool { return t == schema.JSON || t == schema.JSONB }

// ComputedKeys returns the keys of the expressions of an aggregating leaf that segments may store as
// computed dimensions. It can call sqlerr.Abort.
func ComputedKeys(ctx *fn.Context, leaf *plan.Leaf) map[plan.Expr]string {
	keys := map[plan.Expr]string{}
	for _, root := range plan.NodeExprs(leaf) {
		plan.Walk(root, func(e plan.Expr) bool {
			if key, ok := computedKey(e, leaf.Cols); ok {
				plan.Charge(ctx, len(key)) // the key of each enclosing expression repeats a constant
				keys[e] = key
			}
			return true
		})
	}
	return keys
}
