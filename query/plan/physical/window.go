package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// windows adds the columns of window functions.
func (p *planner) windows(n plan.Node, l *layout, b *logical.SelectBody) (plan.Node, *layout, error) {
	var calls []*logical.WindowExpr
	b.EachOutput(func(e plan.Expr) {
		plan.Walk(e, func(x plan.Expr) bool {
			w, ok := x.(*logical.WindowExpr)
			if ok && !slices.ContainsFunc(calls, func(o *logical.WindowExpr) bool { return w.Equal(o) }) {
				calls = append(calls, w)
			}
			return !ok
		})
	})
	if len(calls) == 0 {
		return n, l, nil
	}
	n, l, err := p.appendColumns(n, l, volatileKeys(calls, l))
	if err != nil {
		return nil, nil, err
	}
	w := &plan.Window{Input: n, Out: slices.Clone(n.Columns())}
	exprs := slices.Clone(l.exprs)
	for _, c := range calls {
		var failed error
		call, _ := c.Rewritten(func(e plan.Expr) plan.Expr {
			x, err := p.lower(e, l)
			if err != nil {
				failed = err
				return plan.NullExpr
			}
			return x
		})
		if failed != nil {
			return nil, nil, failed
		}
		w.Calls = append(w.Calls, call)
		w.Out = append(w.Out, plan.OutCol{Name: c.Func, Type: c.Typ})
		exprs = append(exprs, c)
	}
	return w, newLayout(exprs, l.outer), nil
}

// volatileKeys returns the distinct volatile keys of calls that are not columns of l. Each must be evaluated once
// per row, because several calls may share it.
func volatileKeys(calls []*logical.WindowExpr, l *layout) (keys []plan.Expr) {
	add := func(e plan.Expr) {
		if logical.HasVolatile(e) && l.find(e) < 0 && !slices.ContainsFunc(keys, func(k plan.Expr) bool { return plan.SameExpr(k, e) }) {
			keys = append(keys, e)
		}
	}
	for _, c := range calls {
		for _, e := range c.PartitionBy {
			add(e)
		}
		for _, k := range c.OrderBy {
			add(k.Expr)
		}
	}
	return keys
}

// computeQualified precomputes, as extra columns, the volatile expressions that QUALIFY shares with
// the select list or the sort keys. For example, SELECT random() AS r … QUALIFY r < 0.5 must filter
// and return the same value. It is called before and after the window operator, and skips
// expressions whose window functions have not been computed yet.
func (p *planner) computeQualified(n plan.Node, l *layout, b *logical.SelectBody) (plan.Node, *layout, error) {
	if b.Qualify == nil {
		return n, l, nil
	}
	exprs := slices.Clone(l.exprs)
	pending := func(x plan.Expr) bool { _, ok := x.(*logical.WindowExpr); return ok && l.find(x) < 0 }
	b.EachOutput(func(e plan.Expr) {
		if e != b.Qualify && logical.HasVolatile(e) && !plan.Contains(e, pending) && !slices.Contains(exprs, e) &&
			plan.Contains(b.Qualify, func(x plan.Expr) bool { return plan.SameExpr(x, e) }) {
			exprs = append(exprs, e)
		}
	})
	return p.appendColumns(n, l, exprs[len(l.exprs):])
}

// appendColumns adds a column to n for each of exprs.
func (p *planner) appendColumns(n plan.Node, l *layout, exprs []plan.Expr) (plan.Node, *layout, error) {
	added, err := p.lowerAll(exprs, l)
	if err != nil || len(added) == 0 {
		return n, l, err
	}
	out := &plan.Project{Input: n, Exprs: append(plan.ColumnRefs(n), added...), Out: slices.Clone(n.Columns())}
	for _, e := range added {
		out.Out = append(out.Out, plan.OutCol{Type: e.Type()})
	}
	return out, newLayout(slices.Concat(l.exprs, exprs), l.outer), nil
}
