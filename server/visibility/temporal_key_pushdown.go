package visibility

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

const (
	// maxEvaluatedKeys is the largest cardinality of a key column for which a predicate is evaluated
	// on all its values.
	maxEvaluatedKeys = 100_000
	// fewKeys restricts pushdown to selective predicates. A predicate may match at most fewKeys
	// keys or 1/fewKeys of all keys, whichever is more.
	fewKeys = 64
)

// matchingKeys pushes the leaf's predicates on key columns down to the key index. It returns nil if
// they are not selective. This is only an optimization: the leaf still applies the predicates.
func matchingKeys(ctx *fn.Context, leaf *plan.Leaf, t *temporalTable) ([]uint32, error) {
	conds := []plan.Expr{leaf.Filter}
	if and, ok := leaf.Filter.(*plan.And); ok {
		conds = and.Args
	}
	sets, some := make([][]uint32, len(t.cols.Key)), false
	for _, cond := range conds {
		at := onlyColumn(cond)
		if at < 0 || plan.IsGuard(cond) {
			continue
		}
		for i, id := range t.cols.Key {
			if leaf.Cols[at].ID != id {
				continue
			}
			set, err := matchingCodes(ctx, leaf, cond, at, t, i)
			if err != nil {
				return nil, err
			}
			if set == nil {
				continue
			}
			if some = true; sets[i] != nil {
				set, _ = intersectKeys(set, nil, sets[i])
			}
			sets[i] = set
		}
	}
	if !some {
		return nil, nil
	}
	return t.Keys().Select(sets, max(fewKeys, t.Keys().Len()/fewKeys)), nil
}

// onlyColumn returns the single column that a predicate's result depends on, or -1.
func onlyColumn(e plan.Expr) int {
	at := -1
	var look func(plan.Expr)
	look = func(e plan.Expr) {
		if c, ok := e.(*plan.ColRef); ok && at != -2 {
			if at >= 0 && at != c.Index {
				at = -2
			} else {
				at = c.Index
			}
		}
		plan.EachChild(e, look)
	}
	look(e)
	if at < 0 || !scan.Cacheable(e) {
		return -1
	}
	return at
}

// matchingCodes returns the sorted dictionary codes of the key column's values that satisfy cond.
// It returns nil if cond cannot be pushed down.
func matchingCodes(ctx *fn.Context, leaf *plan.Leaf, cond plan.Expr, at int, t *temporalTable, key int) ([]uint32, error) {
	if err := ctx.Canceled(); err != nil {
		return nil, err
	}
	keys, typ := t.Keys(), leaf.Cols[at].Type
	if values := equalTo(cond, typ); values != nil {
		codes := []uint32{}
		for i := range values.N {
			if code, found := keys.Code(key, values.Value(i)); found {
				codes = append(codes, code)
			}
		}
		slices.Sort(codes)
		return slices.Compact(codes), nil
	}
	n := keys.Cardinality(key)
	if n > maxEvaluatedKeys || isNormalized(typ) && !onlyCompares(cond) {
		return nil, nil
	}
	prog, err := eval.Compile(cond, nil)
	if err != nil {
		return nil, err
	}
	// The dictionary is off-heap, and can be larger than the memory.
	codes, vals := []uint32{}, column.NewCharged(ctx.Memory, typ, 0)
	for from := 0; from < n; from += vals.N {
		if err := cmp.Or(ctx.Canceled(), resource.Abortable(func() error { return keys.ReadValues(key, from, vals) })); err != nil {
			return nil, err
		}
		in, set := &column.Batch{N: vals.N, Cols: make([]*column.Vector, len(leaf.Cols))}, column.NewBitmap(vals.N)
		in.Cols[at] = vals
		if err := prog.Filter(ctx, in, nil, set); err != nil {
			// Skip the pushdown instead of failing, because other predicates may exclude the values
			// that caused the error.
			return nil, nil
		}
		codes = append(codes, set.Positions(uint32(from), nil)...)
	}
	return codes, nil
}

// isNormalized reports whether the key dictionary may hold another representation of a value than the rows do,
// such as 1.5 for 1.50, or 0 for -0.
func isNormalized(t schema.Type) bool {
	return t.Kind() == schema.KindDecimal || t.Kind() == schema.KindFloat32 || t.Kind() == schema.KindFloat64
}

// onlyCompares reports whether cond does nothing with columns but compare them, so that equal values give the same result.
func onlyCompares(cond plan.Expr) bool {
	return !plan.Contains(cond, func(e plan.Expr) (readsColumn bool) {
		switch e := e.(type) {
		case *plan.In, *plan.IsNull:
			return false
		case *plan.Call:
			if plan.IsComparison(e.Fn.Name) {
				return false
			}
		}
		plan.EachChild(e, func(arg plan.Expr) {
			_, isColumn := arg.(*plan.ColRef)
			readsColumn = readsColumn || isColumn
		})
		return readsColumn
	})
}

// equalTo returns the constants of "column = constant" or "column IN (constants)", provided that
// equal values of type t have the same dictionary code. Otherwise it returns nil.
func equalTo(cond plan.Expr, t schema.Type) (values *column.Vector) {
	var arg plan.Expr
	switch c := cond.(type) {
	case *plan.In:
		if c.List.N > 0 && !c.Negated {
			arg, values = c.Arg, c.List
		}
	case *plan.Call:
		if c.Fn.Name != "=" || len(c.Args) != 2 {
			return nil
		}
		if k, ok := c.Args[1].(*plan.Const); ok && !k.Value.Null {
			arg, values = c.Args[0], column.NewConst(k.Value, 1)
		}
	}
	if _, isCol := arg.(*plan.ColRef); !isCol || !scan.SameValues(t, values.Type) || t.ID == schema.TypeChar {
		return nil
	}
	return values
}
