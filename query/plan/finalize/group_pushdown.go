package finalize

import (
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// pushHaving pushes a filter into the MergeAgg below it.
func pushHaving(f *plan.Filter, d fn.Dialect) {
	m := mergeBelow(f)
	if m == nil || m.GroupingSets != nil || !norm.LeafSafe(f.Cond, d) {
		return
	}
	m.Pushdown.Having = f.Cond
	if p, ok := f.Input.(*plan.Project); ok {
		m.Pushdown.Having = plan.Rewrite(f.Cond, func(e plan.Expr) plan.Expr {
			if c, ok := e.(*plan.ColRef); ok {
				return p.Exprs[c.Index]
			}
			return e
		})
	}
}

// mergeBelow returns the MergeAgg that f reads, directly or through a projection of plain columns, or nil.
func mergeBelow(f *plan.Filter) *plan.MergeAgg {
	below := f.Input
	if p, ok := below.(*plan.Project); ok {
		for _, e := range p.Exprs {
			if _, isColumn := e.(*plan.ColRef); !isColumn {
				return nil
			}
		}
		below = p.Input
	}
	m, _ := below.(*plan.MergeAgg)
	return m
}

// pushGroupTopN pushes a top-N into the MergeAgg at or below n. keys refer to the columns of n.
func pushGroupTopN(n plan.Node, keys []plan.SortKey, limit int64, d fn.Dialect) {
	var m *plan.MergeAgg
	for m == nil {
		switch x := n.(type) {
		case *plan.Project:
			if keys = keysBelow(keys, x.Exprs); keys == nil {
				return
			}
			n = x.Input
		case *plan.Filter:
			if below := mergeBelow(x); below == nil || below.Pushdown.Having == nil {
				return
			}
			n = x.Input
		case *plan.MergeAgg:
			m = x
		default:
			return
		}
	}
	if m.GroupingSets != nil {
		return
	}
	for _, k := range keys {
		if !norm.LeafSafe(k.Expr, d) {
			return
		}
	}
	m.Pushdown.OrderBy, m.Pushdown.Limit = keys, limit
}

// keysBelow rewrites sort keys over the output of a projection to keys over its input. It returns
// nil if the projection has a set-returning function or a key is not a plain column.
func keysBelow(keys []plan.SortKey, exprs []plan.Expr) []plan.SortKey {
	for _, e := range exprs {
		if plan.IsSetCall(e) {
			return nil
		}
	}
	out := make([]plan.SortKey, len(keys))
	for i, k := range keys {
		c, ok := k.Expr.(*plan.ColRef)
		if !ok {
			return nil
		}
		out[i] = k
		out[i].Expr = exprs[c.Index]
	}
	return out
}
