package logical

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// childless provides the child methods for expressions that walks do not enter.
type childless struct{}

func (childless) Children() ([]plan.Expr, bool)      { return nil, false }
func (childless) WithChildren([]plan.Expr) plan.Expr { panic("plan: the expression has no children") }

// replaceInOrder returns a rewrite function that ignores its argument and yields the list in order. The
// rewrite must visit the operands in the order in which Children lists them.
func replaceInOrder(list []plan.Expr) func(plan.Expr) plan.Expr {
	return func(plan.Expr) plan.Expr {
		next := list[0]
		list = list[1:]
		return next
	}
}

// String returns the column name.
func (e *ColumnVar) String() string { return e.Rel.Cols[e.Col].Name }

// Children implements plan.LogicalExpr.
func (e *AggExpr) Children() (children []plan.Expr, outer bool) {
	if c := &e.Call; c.Params == nil && c.Filter == nil && c.OrderBy == nil {
		return c.Args, false
	}
	e.Call.EachExpr(func(c plan.Expr) { children = append(children, c) })
	return children, false
}

// WithChildren implements plan.LogicalExpr.
func (e *AggExpr) WithChildren(children []plan.Expr) plan.Expr {
	call, _ := plan.RewriteAgg(&e.Call, replaceInOrder(children))
	return &AggExpr{Call: call, Typ: e.Typ, Loc: e.Loc}
}

// Children implements plan.LogicalExpr.
func (e *OuterAgg) Children() (children []plan.Expr, outer bool) {
	children, _ = e.Agg.Children()
	return children, true
}

// WithChildren implements plan.LogicalExpr.
func (e *OuterAgg) WithChildren(children []plan.Expr) plan.Expr {
	return &OuterAgg{Of: e.Of, Agg: e.Agg.WithChildren(children).(*AggExpr)}
}

// Children implements plan.LogicalExpr.
func (e *WindowExpr) Children() (children []plan.Expr, outer bool) {
	e.EachExpr(func(c plan.Expr) { children = append(children, c) })
	return children, false
}

// WithChildren implements plan.LogicalExpr.
func (e *WindowExpr) WithChildren(children []plan.Expr) plan.Expr {
	call, _ := e.Rewritten(replaceInOrder(children))
	return &WindowExpr{WindowCall: call}
}

// Children implements plan.LogicalExpr.
func (e *SubqueryExpr) Children() (children []plan.Expr, outer bool) {
	if e.Arg == nil {
		return nil, false
	}
	return []plan.Expr{e.Arg}, false
}

// WithChildren implements plan.LogicalExpr.
func (e *SubqueryExpr) WithChildren(children []plan.Expr) plan.Expr {
	c := *e
	c.Arg = children[0]
	return &c
}

// Equal implements plan.LogicalExpr.
func (e *ColumnVar) Equal(other plan.Expr) bool {
	o, ok := other.(*ColumnVar)
	return ok && e.Rel == o.Rel && e.Col == o.Col
}

// Equal implements plan.LogicalExpr.
func (e *GroupingExpr) Equal(other plan.Expr) bool {
	o, ok := other.(*GroupingExpr)
	return ok && plan.EqualLists(e.Args, o.Args)
}

// Equal implements plan.LogicalExpr.
func (e *GroupRef) Equal(other plan.Expr) bool {
	o, ok := other.(*GroupRef)
	return ok && e.Body == o.Body && e.Index == o.Index
}

// Equal implements plan.LogicalExpr.
func (e *AggExpr) Equal(other plan.Expr) bool {
	o, ok := other.(*AggExpr)
	return ok && plan.EqualAgg(&e.Call, &o.Call) && sameVolatileSubqueries(e, o)
}

// Equal implements plan.LogicalExpr.
func (e *OuterAgg) Equal(other plan.Expr) bool {
	o, ok := other.(*OuterAgg)
	return ok && e.Of == o.Of && plan.SameExpr(e.Agg, o.Agg)
}

// Equal implements plan.LogicalExpr.
func (e *WindowExpr) Equal(other plan.Expr) bool {
	plan.Poll()
	o, ok := other.(*WindowExpr)
	return ok && e.SameCall(&o.WindowCall) && sameVolatileSubqueries(e, o)
}

// Equal implements plan.LogicalExpr.
func (e *SubqueryExpr) Equal(other plan.Expr) bool {
	plan.Poll()
	o, ok := other.(*SubqueryExpr)
	return ok && e.Kind == o.Kind && plan.SameExpr(e.Arg, o.Arg) &&
		(e.Query == o.Query || e.Syntax != nil && o.Syntax != nil && e.Scope == o.Scope && sqltree.SameSyntax(e.Syntax, o.Syntax))
}

// Equal implements plan.LogicalExpr.
func (e SetNumber) Equal(other plan.Expr) bool { return other == plan.Expr(e) }

// Equal implements plan.LogicalExpr.
func (e *RecordExpr) Equal(other plan.Expr) bool { return other == plan.Expr(e) }
