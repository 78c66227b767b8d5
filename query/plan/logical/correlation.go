package logical

import "github.com/alluviumdb/alluvium/query/plan"

// DefinedIn returns all relations in a query and the queries inside it.
func DefinedIn(q *Query) RelSet {
	s := RelSet{}
	var add func(*Query)
	add = func(q *Query) {
		if b, ok := q.Body.(*SelectBody); ok {
			EachRelation(b.From, func(r *Relation) { s[r] = true })
		}
		q.EachNested(add)
		q.EachSlot(func(e *plan.Expr) {
			plan.Walk(*e, func(x plan.Expr) bool {
				if sub, ok := x.(*SubqueryExpr); ok {
					add(sub.Query)
				}
				return true
			})
		})
	}
	add(q)
	return s
}

// Covers reports whether e references only relations in s.
func (s RelSet) Covers(e plan.Expr) bool {
	ok := true
	WalkDeep(e, func(x plan.Expr) { ok = ok && !s.isForeign(x) })
	return ok
}

// CoversQuery reports whether q and its nested queries reference only relations in s.
func (s RelSet) CoversQuery(q *Query) bool {
	ok := true
	EachQueryExpr(q, func(x plan.Expr) { ok = ok && !s.isForeign(x) })
	return ok
}

// CoversItem reports whether a FROM item references only relations in s.
func (s RelSet) CoversItem(it FromItem) bool {
	ok := true
	fromSlots(it, func(e *plan.Expr) { ok = ok && s.Covers(*e) })
	EachRelation(it, func(r *Relation) {
		if r.Query != nil {
			ok = ok && s.CoversQuery(r.Query)
		}
	})
	return ok
}

// isForeign reports whether e is a column of a relation outside s. Group references and outer
// aggregates belong to a query, not to a relation, and always count as foreign.
func (s RelSet) isForeign(e plan.Expr) bool {
	switch e := e.(type) {
	case *ColumnVar:
		return !s[e.Rel]
	case *GroupRef, *OuterAgg:
		return true
	}
	return false
}

// UnusedBy reports whether e references no relation in s.
func (s RelSet) UnusedBy(e plan.Expr) bool { return len(s.Used(e)) == 0 }

// IsClosed reports whether a query, including the CTEs that it reads, has no outer references.
func IsClosed(q *Query) bool { return isClosed(q, map[*Query]bool{}) }

// isClosed visits each CTE once, because a chain of CTEs has exponentially many paths.
func isClosed(q *Query, visited map[*Query]bool) bool {
	if visited[q] {
		return true // otherwise the first visit would have ended the search
	}
	visited[q] = true
	inside := DefinedIn(q)
	if !inside.CoversQuery(q) {
		return false
	}
	for r := range inside {
		if r.CTE != nil && (r.CTE.Recursive || !isClosed(r.CTE.Query, visited)) {
			return false
		}
	}
	return true
}

// IsClosed reports whether the CTE refers to no row outside of its own definition.
func (c *CTEDef) IsClosed() bool {
	return IsClosed(c.Query) && (c.Step == nil || DefinedIn(c.Step).CoversQuery(c.Step))
}
