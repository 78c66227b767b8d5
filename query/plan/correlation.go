package plan

// correlation is a subquery that only filters a product, taken apart: what it is by
// itself, and what connects it with the queries around it.
type correlation struct {
	items []fromItem
	own   []Expr // conditions on its own relations
	keys  []keyPair
	loose []Expr // other conditions that refer to the queries around
	// inside are all relations of the subquery.
	inside relSet
}

// keyPair is an equality between an expression of a subquery and one of the queries
// around it.
type keyPair struct {
	eq      *Call
	in, out Expr
}

// with returns the equality with another expression in the place of that inside.
func (k keyPair) with(in Expr) Expr {
	args := []Expr{in, k.out}
	if k.eq.Args[1] == k.in {
		args[0], args[1] = args[1], args[0]
	}
	return &Call{Fn: k.eq.Fn, Args: args, Typ: k.eq.Typ}
}

// correlate takes the FROM and WHERE of a subquery apart; ok is false if more than
// its conditions refers to the queries around.
func (u *unnester) correlate(q *query, b *selectBody) (c correlation, ok bool) {
	c.inside = definedIn(q)
	items, where := flatten(b.from.items, b.from.where, u.rules)
	for _, it := range items {
		if !c.inside.holdsItem(it) {
			return c, false
		}
	}
	c.items = items
	for _, w := range where {
		switch k, isKey := c.key(w); {
		case c.inside.holds(w):
			c.own = append(c.own, w)
		case isKey:
			c.keys = append(c.keys, k)
		default:
			c.loose = append(c.loose, w)
		}
	}
	return c, true
}

// key takes an equality apart that connects a subquery with the queries around.
func (c *correlation) key(e Expr) (k keyPair, ok bool) {
	eq, isCall := e.(*Call)
	if !isCall || eq.Fn.Name != "=" || len(eq.Args) != 2 || !hashable(eq.Args[0].Type(), eq.Args[1].Type()) {
		return k, false
	}
	in, out, ok := c.sides(eq)
	return keyPair{eq: eq, in: in, out: out}, ok
}

// sides returns which argument of a comparison is of the subquery and which of the
// queries around; ok is false if one is neither.
func (c *correlation) sides(cmp *Call) (in, out Expr, ok bool) {
	for i := range 2 {
		in, out = cmp.Args[i], cmp.Args[1-i]
		if c.inside.holds(in) && hasColumns(in) && c.inside.lacks(out) && !contains(in, computedInPlace) && !contains(out, computedInPlace) {
			return in, out, true
		}
	}
	return nil, nil, false
}

// computedInPlace holds for what cannot move out of a subquery, or into one.
func computedInPlace(e Expr) bool {
	_, sub := e.(*subExpr)
	return sub || unmergeable(e)
}

func hasColumns(e Expr) bool {
	return contains(e, func(x Expr) bool { _, ok := x.(*colVar); return ok })
}

// definedIn returns all relations in a query and the queries inside it.
func definedIn(q *query) relSet {
	s := relSet{}
	var add func(*query)
	add = func(q *query) {
		if b, ok := q.body.(*selectBody); ok {
			eachRelation(b.from, func(r *relation) { s[r] = true })
		}
		q.inner(add)
		q.slots(func(e *Expr) {
			walk(*e, func(x Expr) bool {
				if sub, ok := x.(*subExpr); ok {
					add(sub.query)
				}
				return true
			})
		})
	}
	add(q)
	return s
}

// holds reports whether all columns of an expression are of relations of s.
func (s relSet) holds(e Expr) bool {
	ok := true
	walkDeep(e, func(x Expr) { ok = ok && !s.misses(x) })
	return ok
}

// holdsQuery reports whether all columns that a query names are of relations of s.
func (s relSet) holdsQuery(q *query) bool {
	ok := true
	eachQueryExpr(q, func(x Expr) { ok = ok && !s.misses(x) })
	return ok
}

// holdsItem is holds for a part of FROM.
func (s relSet) holdsItem(it fromItem) bool {
	ok := true
	fromSlots(it, func(e *Expr) { ok = ok && s.holds(*e) })
	eachRelation(it, func(r *relation) {
		if r.query != nil {
			ok = ok && s.holdsQuery(r.query)
		}
	})
	return ok
}

// misses holds for a column of another relation. A column of grouping sets, or an
// aggregation of a query around, belongs to a query, not to a relation, and counts as one of another.
func (s relSet) misses(e Expr) bool {
	switch e := e.(type) {
	case *colVar:
		return !s[e.rel]
	case *groupRef, *outerAgg:
		return true
	}
	return false
}

// lacks reports whether no column of an expression is of a relation of s.
func (s relSet) lacks(e Expr) bool { return len(s.used(e)) == 0 }
