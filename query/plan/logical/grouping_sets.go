package logical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// GroupingExpr is a GROUPING(…) call. The binder replaces it once GROUP BY is bound.
type GroupingExpr struct {
	childless
	Args []plan.Expr
	Loc  int
}

// SetNumber is the number of the grouping set that a row belongs to.
type SetNumber struct{ childless }

// Type implements plan.Expr.
func (*GroupingExpr) Type() schema.Type { return schema.Int32 }

// Type implements plan.Expr.
func (SetNumber) Type() schema.Type { return schema.Int32 }

// groupingValue returns an expression that computes the GROUPING call g from the row's grouping set
// number. The result has one bit per argument, with the last argument in the lowest bit. A bit is
// set if the grouping set omits that argument.
func (b *SelectBody) groupingValue(g *GroupingExpr) (plan.Expr, error) {
	at := make([]int, len(g.Args))
	for i, a := range g.Args {
		at[i] = slices.IndexFunc(b.GroupBy, func(e plan.Expr) bool { return plan.SameExpr(e, a) })
		if at[i] < 0 {
			return nil, sqlerr.New(sqlerr.GroupingError, "arguments to GROUPING must be grouping expressions of the associated query level").At(g.Loc)
		}
	}
	number := func(n int64) *plan.Const { return &plan.Const{Value: column.IntValue(schema.Int32, n)} }
	if b.GroupingSets == nil {
		return number(0), nil
	}
	sets := map[int64]*column.Vector{}
	var values []int64
	for i, set := range b.GroupingSets {
		v := int64(0)
		for _, k := range at {
			v <<= 1
			if !slices.Contains(set, k) {
				v |= 1
			}
		}
		if sets[v] == nil {
			sets[v] = column.New(schema.Int32, 1)
			values = append(values, v)
		}
		sets[v].Append(column.IntValue(schema.Int32, int64(i)))
	}
	last := len(values) - 1
	if last == 0 {
		return number(values[0]), nil
	}
	c := &plan.Case{Typ: schema.Int32, Else: number(values[last])}
	for _, v := range values[:last] {
		c.Whens = append(c.Whens, plan.When{Cond: &plan.In{Arg: SetNumber{}, List: sets[v]}, Then: number(v)})
	}
	return c, nil
}

// OverGroups replaces the group keys in e with GroupRefs, so that e can be evaluated above the
// aggregation. A constant counts as a group key only if it is the same node (by pointer) as the
// GROUP BY item, not merely an equal value.
//
// written holds the nodes that the query spells out. The binder generates others, such as the
// "k IS NOT NULL" in the expansion of COALESCE(k, 0). Such a node must not become NULL because it
// happens to equal a key, so it counts as a key only if its own columns are not grouped.
func (b *SelectBody) OverGroups(e plan.Expr, written map[plan.Expr]bool) plan.Expr {
	if _, ok := e.(*AggExpr); ok {
		return e
	}
	over := func(e plan.Expr) plan.Expr { return b.OverGroups(e, written) }
	for i, g := range b.GroupBy {
		if _, isConst := g.(*plan.Const); e != g && (isConst || !plan.SameExpr(e, g)) {
			continue
		}
		if !written[e] && e != g {
			if parts := plan.RewriteChildren(e, over); !plan.Contains(parts, readsInput) {
				return parts
			}
		}
		return &GroupRef{Body: b, Index: i, Typ: g.Type()}
	}
	if s, ok := e.(*SubqueryExpr); ok {
		Substitute(s.Query, func(x plan.Expr) plan.Expr {
			switch x := x.(type) {
			case *ColumnVar:
				return over(x)
			case *OuterAgg:
				// The aggregate's arguments read input rows, so they must not be rewritten to group
				// references. Returning a copy stops Substitute from descending into them.
				return &OuterAgg{Of: x.Of, Agg: x.Agg}
			}
			if written[x] && !HasSubquery(x) { // the binder moves the left side of (a, b) IN (…) into the subquery
				return over(x)
			}
			return x
		})
	}
	if r, ok := e.(*RecordExpr); ok {
		value := rowValue(r)
		if i := slices.IndexFunc(b.GroupBy, func(g plan.Expr) bool { return plan.SameExpr(g, value) }); i >= 0 {
			return over(b.GroupBy[i])
		}
		return r.rewriteParts(over)
	}
	return plan.RewriteChildren(e, over)
}

// readsInput reports whether the node e may read a row from below the aggregation.
func readsInput(e plan.Expr) bool {
	switch e.(type) {
	case *ColumnVar, *SubqueryExpr:
		return true
	}
	return false
}

// NeedsSetNumber reports whether an expression above the aggregation reads the grouping set number.
func (b *SelectBody) NeedsSetNumber() bool {
	found := false
	note := func(e plan.Expr) {
		found = found || plan.Contains(e, func(x plan.Expr) bool { _, ok := x.(SetNumber); return ok })
	}
	b.EachOutput(note)
	if b.Having != nil {
		note(b.Having)
	}
	return found
}

// ExpandGrouping replaces each GROUPING call in b with an expression over the grouping set number.
func ExpandGrouping(b *SelectBody) error {
	var failed error
	RewriteAboveGroups(b, func(e plan.Expr) plan.Expr {
		return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
			g, ok := x.(*GroupingExpr)
			if !ok || failed != nil {
				return x
			}
			y, err := b.groupingValue(g)
			if failed = err; err != nil {
				return x
			}
			return y
		})
	})
	return failed
}

// RewriteAboveGroups applies f to the select list, ORDER BY, DISTINCT ON and HAVING.
func RewriteAboveGroups(b *SelectBody, f func(plan.Expr) plan.Expr) {
	for i := range b.Targets {
		b.Targets[i].Expr = f(b.Targets[i].Expr)
	}
	for i := range b.Order {
		b.Order[i].Expr = f(b.Order[i].Expr)
	}
	b.DistinctOn, _ = plan.RewriteList(b.DistinctOn, f)
	if b.Having != nil {
		b.Having = f(b.Having)
	}
}
