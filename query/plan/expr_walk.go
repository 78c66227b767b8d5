package plan

// childless provides the child methods for expressions that walks do not enter.
type childless struct{}

func (childless) Children() ([]Expr, bool) { return nil, false }
func (childless) WithChildren([]Expr) Expr { panic("plan: the expression has no children") }

// inTurn returns a rewrite function that ignores its argument and yields the list in order.
func inTurn(list []Expr) func(Expr) Expr {
	return func(Expr) Expr {
		next := list[0]
		list = list[1:]
		return next
	}
}

// String returns the column name.
func (e *columnVar) String() string { return e.rel.cols[e.col].name }

// Children implements plan.LogicalExpr.
func (e *aggExpr) Children() (children []Expr, outer bool) {
	if c := &e.call; c.Params == nil && c.Filter == nil && c.OrderBy == nil {
		return c.Args, false
	}
	e.call.eachExpr(func(c Expr) { children = append(children, c) })
	return children, false
}

// WithChildren implements plan.LogicalExpr.
func (e *aggExpr) WithChildren(children []Expr) Expr {
	call, _ := rewriteAgg(&e.call, inTurn(children))
	return &aggExpr{call: call, typ: e.typ, loc: e.loc}
}

// Children implements plan.LogicalExpr.
func (e *outerAgg) Children() (children []Expr, outer bool) {
	children, _ = e.agg.Children()
	return children, true
}

// WithChildren implements plan.LogicalExpr.
func (e *outerAgg) WithChildren(children []Expr) Expr {
	return &outerAgg{of: e.of, agg: e.agg.WithChildren(children).(*aggExpr)}
}

// Children implements plan.LogicalExpr.
func (e *windowExpr) Children() (children []Expr, outer bool) {
	e.EachExpr(func(c Expr) { children = append(children, c) })
	return children, false
}

// WithChildren implements plan.LogicalExpr.
func (e *windowExpr) WithChildren(children []Expr) Expr {
	call, _ := e.rewritten(inTurn(children))
	return &windowExpr{WindowCall: call}
}

// Children implements plan.LogicalExpr.
func (e *subqueryExpr) Children() (children []Expr, outer bool) {
	if e.arg == nil {
		return nil, false
	}
	return []Expr{e.arg}, false
}

// WithChildren implements plan.LogicalExpr.
func (e *subqueryExpr) WithChildren(children []Expr) Expr {
	c := *e
	c.arg = children[0]
	return &c
}

// Equal implements plan.LogicalExpr.
func (e *columnVar) Equal(other Expr) bool {
	o, ok := other.(*columnVar)
	return ok && e.rel == o.rel && e.col == o.col
}

// Equal implements plan.LogicalExpr.
func (e *groupingExpr) Equal(other Expr) bool {
	o, ok := other.(*groupingExpr)
	return ok && equalLists(e.args, o.args)
}

// Equal implements plan.LogicalExpr.
func (e *groupRef) Equal(other Expr) bool {
	o, ok := other.(*groupRef)
	return ok && e.body == o.body && e.index == o.index
}

// Equal implements plan.LogicalExpr.
func (e *aggExpr) Equal(other Expr) bool {
	o, ok := other.(*aggExpr)
	return ok && equalAgg(&e.call, &o.call)
}

// Equal implements plan.LogicalExpr.
func (e *outerAgg) Equal(other Expr) bool {
	o, ok := other.(*outerAgg)
	return ok && e.of == o.of && SameExpr(e.agg, o.agg)
}

// Equal implements plan.LogicalExpr.
func (e *windowExpr) Equal(other Expr) bool {
	o, ok := other.(*windowExpr)
	return ok && e.SameCall(&o.WindowCall)
}

// Equal implements plan.LogicalExpr.
func (e *subqueryExpr) Equal(other Expr) bool {
	o, ok := other.(*subqueryExpr)
	return ok && e.kind == o.kind && SameExpr(e.arg, o.arg) &&
		(e.query == o.query || e.syntax != nil && o.syntax != nil && e.scope == o.scope && sameSyntax(e.syntax, o.syntax))
}

// Equal implements plan.LogicalExpr.
func (e setNumber) Equal(other Expr) bool { return other == Expr(e) }

// Equal implements plan.LogicalExpr.
func (e *recordExpr) Equal(other Expr) bool { return other == Expr(e) }
