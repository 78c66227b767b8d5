package rewrite

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// correlation is the FROM and WHERE of a subquery, with the predicates split into local and
// correlated ones.
type correlation struct {
	items    []logical.FromItem
	own      []plan.Expr // uncorrelated predicates
	keys     []keyPair
	residual []plan.Expr // correlated predicates that cannot be hash join keys
	groupBy  []plan.Expr // extra GROUP BY expressions for the generated derived table, placed before keys
	// inside holds all relations of the subquery.
	inside logical.RelSet
}

// keyPair is a correlated equality between an inner and an outer expression, or the inequality of an ASOF join.
type keyPair struct {
	eq      *plan.Call
	in, out plan.Expr
}

// with returns the equality with its inner expression replaced.
func (k keyPair) with(in plan.Expr) plan.Expr {
	args := []plan.Expr{in, k.out}
	if k.eq.Args[1] == k.in {
		args[0], args[1] = args[1], args[0]
	}
	return &plan.Call{Fn: k.eq.Fn, Args: args, Typ: k.eq.Typ}
}

// correlate classifies the predicates of a subquery. ok is false if a FROM item is itself
// correlated.
func (u *unnester) correlate(q *logical.Query, b *logical.SelectBody) (c correlation, ok bool) {
	c.inside = logical.DefinedIn(q)
	items, where := logical.Flatten(b.From.Items, b.From.Where, u.rules)
	for _, it := range items {
		if !c.inside.CoversItem(it) {
			return c, false
		}
	}
	c.items = items
	for _, w := range where {
		switch k, isKey := c.key(w); {
		case c.inside.Covers(w):
			c.own = append(c.own, w)
		case isKey:
			c.keys = append(c.keys, k)
		default:
			c.residual = append(c.residual, w)
		}
	}
	return c, true
}

// key splits e into its inner and outer operand if e is a correlated equality that can serve as a
// hash join key.
func (c *correlation) key(e plan.Expr) (k keyPair, ok bool) {
	eq, isCall := e.(*plan.Call)
	if !isCall || eq.Fn.Name != "=" || len(eq.Args) != 2 || !plan.Hashable(eq.Args[0].Type(), eq.Args[1].Type()) {
		return k, false
	}
	in, out, ok := c.sides(eq)
	return keyPair{eq: eq, in: in, out: out}, ok
}

// sides returns the inner and the outer operand of a comparison. ok is false unless there is one of
// each.
func (c *correlation) sides(cmp *plan.Call) (in, out plan.Expr, ok bool) {
	for i := range 2 {
		in, out = cmp.Args[i], cmp.Args[1-i]
		if c.inside.Covers(in) && hasColumns(in) && c.inside.UnusedBy(out) && !plan.Contains(in, computedInPlace) && !plan.Contains(out, computedInPlace) {
			return in, out, true
		}
	}
	return nil, nil, false
}

// computedInPlace reports whether decorrelation must not move the node e to another query level,
// because e is a subquery or is logical.Immovable, like an aggregate or a volatile call.
func computedInPlace(e plan.Expr) bool {
	_, sub := e.(*logical.SubqueryExpr)
	return sub || logical.Immovable(e)
}

func hasColumns(e plan.Expr) bool {
	return plan.Contains(e, func(x plan.Expr) bool { _, ok := x.(*logical.ColumnVar); return ok })
}
