package plan

// splitAggregation moves the aggregation of a SELECT into a derived table, so that correlated
// subqueries in HAVING and the select list can be decorrelated.
func (u *unnester) splitAggregation(b *selectBody) {
	if !b.grouped || !hasSubqueryOverGroups(b) {
		return
	}
	groups := selectBody{from: b.from, grouped: true, groupBy: b.groupBy}
	q := &query{body: &groups}
	aggs := make([]Expr, 0, 4)
	for _, a := range b.aggregates() {
		aggs = append(aggs, a)
	}
	for _, list := range [][]Expr{b.groupBy, aggs} {
		for _, e := range list {
			groups.targets = append(groups.targets, target{name: exprName(e), expr: e})
			q.cols = append(q.cols, outputColumn{name: exprName(e), typ: e.Type()})
		}
	}
	rel := newQueryRelation("groups", q)
	var groupAt, aggAt exprIndex
	group := func(x Expr) Expr {
		if i := groupAt.find(groups.groupBy, x); i >= 0 {
			return rel.ref(i, -1)
		}
		return x
	}
	column := func(x Expr) Expr {
		switch x := x.(type) {
		case *columnVar:
			return group(x)
		case *outerAgg:
			if x.of == b.aggOwner {
				return rel.ref(len(groups.groupBy)+aggAt.find(aggs, x.agg), -1)
			}
		}
		return x
	}
	b.rewriteOutput(func(e Expr) Expr {
		return Rewrite(e, func(x Expr) Expr {
			if key := group(x); key != x {
				return key
			}
			switch x := x.(type) {
			case *aggExpr:
				return rel.ref(len(groups.groupBy)+aggAt.find(aggs, x), -1)
			case *subqueryExpr: // replace only outer references: the subquery's own aggregates may look the same
				substitute(x.query, column)
			}
			return x
		})
	})
	b.from = &fromGroup{items: []fromItem{&relItem{rel: rel}}, where: Conjuncts(b.having)}
	b.grouped, b.groupBy, b.having = false, nil, nil
	u.changed = true
}

// hasSubqueryOverGroups reports whether a correlated subquery occurs above the aggregation.
func hasSubqueryOverGroups(b *selectBody) bool {
	local := relsOf(b.from)
	found := false
	look := func(e Expr) {
		walk(e, func(x Expr) bool {
			if _, isAgg := x.(*aggExpr); isAgg {
				return false
			}
			for _, g := range b.groupBy {
				if SameExpr(g, x) {
					return false
				}
			}
			if s, ok := x.(*subqueryExpr); ok && len(local.used(s)) > 0 && readsStored(s.query) && !isVolatile(s.query) {
				found = true
			}
			return !found
		})
	}
	b.eachOutput(look)
	look(b.having)
	return found
}
