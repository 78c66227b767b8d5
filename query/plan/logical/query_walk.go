package logical

import "github.com/alluviumdb/alluvium/query/plan"

// EachRelation calls f for every relation of a part of FROM.
func EachRelation(it FromItem, f func(*Relation)) {
	plan.Poll()
	switch it := it.(type) {
	case *RelItem:
		f(it.Rel)
	case *JoinItem:
		EachRelation(it.Left, f)
		EachRelation(it.Right, f)
	case *FromGroup:
		for _, x := range it.Items {
			EachRelation(x, f)
		}
	}
}

// fromSlots calls f with a pointer to each expression in a FROM item, excluding derived tables.
func fromSlots(it FromItem, f func(*plan.Expr)) {
	switch it := it.(type) {
	case *RelItem:
		if it.Rel.Call != nil {
			SlotList(it.Rel.Call.Args, f)
		}
		it.Rel.Temporal.EachExpr(f)
	case *JoinItem:
		fromSlots(it.Left, f)
		fromSlots(it.Right, f)
		SlotList(it.On, f)
		SlotList(it.Periods, f)
	case *FromGroup:
		for _, x := range it.Items {
			fromSlots(x, f)
		}
		SlotList(it.Where, f)
	}
}

// SlotList calls f with a pointer to each element of list.
func SlotList(list []plan.Expr, f func(*plan.Expr)) {
	for i := range list {
		f(&list[i])
	}
}

// EachSlot calls f with a pointer to each expression of the query, excluding nested queries.
func (q *Query) EachSlot(f func(*plan.Expr)) {
	plan.Poll()
	opt := func(e *plan.Expr) {
		if *e != nil {
			f(e)
		}
	}
	opt(&q.Limit)
	opt(&q.Offset)
	switch b := q.Body.(type) {
	case *ValuesBody:
		for _, r := range b.Rows {
			SlotList(r, f)
		}
	case *SelectBody:
		fromSlots(b.From, f)
		SlotList(b.GroupBy, f)
		opt(&b.Having)
		opt(&b.Qualify)
		for i := range b.Targets {
			f(&b.Targets[i].Expr)
		}
		SlotList(b.DistinctOn, f)
		if b.PinotGaps != nil {
			SlotList(b.PinotGaps.Exprs, f)
		}
		for i := range b.Order {
			f(&b.Order[i].Expr)
		}
	}
}

// EachInput calls f for the derived tables and set operands directly inside the query.
func (q *Query) EachInput(f func(*Query)) {
	plan.Poll()
	switch b := q.Body.(type) {
	case *SetBody:
		f(b.Left)
		f(b.Right)
	case *SelectBody:
		EachRelation(b.From, func(r *Relation) {
			if r.Query != nil {
				f(r.Query)
			}
		})
	}
}

// EachNested calls f for the derived tables, set operands and CTEs directly inside the query.
func (q *Query) EachNested(f func(*Query)) {
	q.EachInput(f)
	for _, c := range q.CTEs {
		f(c.Query)
		if c.Step != nil {
			f(c.Step)
		}
	}
}

// EachQueryExpr calls f for every expression of a query and of the queries
// inside it.
func EachQueryExpr(q *Query, f func(plan.Expr)) {
	q.EachSlot(func(e *plan.Expr) { WalkDeep(*e, f) })
	q.EachNested(func(c *Query) { EachQueryExpr(c, f) })
}

// WalkDeep calls f for every node of e, including those in subqueries.
func WalkDeep(e plan.Expr, f func(plan.Expr)) {
	plan.Walk(e, func(x plan.Expr) bool {
		f(x)
		if s, ok := x.(*SubqueryExpr); ok {
			EachQueryExpr(s.Query, f)
		}
		return true
	})
}

// Substitute replaces expressions everywhere in a query and the queries inside
// it.
func Substitute(q *Query, f func(plan.Expr) plan.Expr) {
	q.EachSlot(func(e *plan.Expr) { *e = SubstituteExpr(*e, f) })
	q.EachNested(func(c *Query) { Substitute(c, f) })
}

// SubstituteExpr is like plan.Rewrite, but also rewrites the subqueries of e, in place.
func SubstituteExpr(e plan.Expr, f func(plan.Expr) plan.Expr) plan.Expr {
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if s, ok := x.(*SubqueryExpr); ok {
			Substitute(s.Query, f)
		}
		return f(x)
	})
}

// RelSet is a set of relations.
type RelSet map[*Relation]bool

// RelsOf returns the relations of a FROM item, excluding those inside derived tables.
func RelsOf(it FromItem) RelSet {
	s := RelSet{}
	EachRelation(it, func(r *Relation) { s[r] = true })
	return s
}

// Used returns which of the relations of s an expression refers to, also from
// within subqueries.
func (s RelSet) Used(e plan.Expr) RelSet {
	out := RelSet{}
	WalkDeep(e, func(x plan.Expr) {
		if v, ok := x.(*ColumnVar); ok && s[v.Rel] {
			out[v.Rel] = true
		}
	})
	return out
}

// ContainsAll reports whether o is a subset of s.
func (s RelSet) ContainsAll(o RelSet) bool {
	plan.Poll()
	for r := range o {
		if !s[r] {
			return false
		}
	}
	return true
}

// Within reports whether s is a subset of the union of a and b.
func (s RelSet) Within(a, b RelSet) bool {
	for r := range s {
		if !a[r] && !b[r] {
			return false
		}
	}
	return true
}

// Intersects reports whether s and o share a relation.
func (s RelSet) Intersects(o RelSet) bool {
	plan.Poll()
	for r := range o {
		if s[r] {
			return true
		}
	}
	return false
}

// Union returns a new set with the relations of both sets.
func (s RelSet) Union(o RelSet) RelSet {
	out := make(RelSet, len(s)+len(o))
	for r := range s {
		plan.Poll()
		out[r] = true
	}
	for r := range o {
		out[r] = true
	}
	return out
}

// DependsOn returns which relations of s a part of FROM refers to laterally.
func DependsOn(it FromItem, s RelSet) RelSet {
	out := RelSet{}
	note := func(x plan.Expr) {
		if v, ok := x.(*ColumnVar); ok && s[v.Rel] {
			out[v.Rel] = true
		}
	}
	fromSlots(it, func(e *plan.Expr) { WalkDeep(*e, note) })
	EachRelation(it, func(r *Relation) {
		if r.Query != nil {
			EachQueryExpr(r.Query, note)
		}
	})
	for r := range RelsOf(it) {
		delete(out, r)
	}
	return out
}
