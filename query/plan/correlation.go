package plan

// correlation is the FROM and WHERE of a subquery, with the predicates split into local and
// correlated ones.
type correlation struct {
	items    []fromItem
	own      []Expr // uncorrelated predicates
	keys     []keyPair
	residual []Expr // correlated predicates other than keys
	// inside holds all relations of the subquery.
	inside relSet
}

// keyPair is a correlated equality between an inner and an outer expression.
type keyPair struct {
	eq      *Call
	in, out Expr
}

// with returns the equality with its inner expression replaced.
func (k keyPair) with(in Expr) Expr {
	args := []Expr{in, k.out}
	if k.eq.Args[1] == k.in {
		args[0], args[1] = args[1], args[0]
	}
	return &Call{Fn: k.eq.Fn, Args: args, Typ: k.eq.Typ}
}

// correlate classifies the predicates of a subquery. ok is false if a FROM item is itself
// correlated.
func (u *unnester) correlate(q *query, b *selectBody) (c correlation, ok bool) {
	c.inside = definedIn(q)
	items, where := flatten(b.from.items, b.from.where, u.rules)
	for _, it := range items {
		if !c.inside.coversItem(it) {
			return c, false
		}
	}
	c.items = items
	for _, w := range where {
		switch k, isKey := c.key(w); {
		case c.inside.covers(w):
			c.own = append(c.own, w)
		case isKey:
			c.keys = append(c.keys, k)
		default:
			c.residual = append(c.residual, w)
		}
	}
	return c, true
}

// key matches a hashable correlated equality.
func (c *correlation) key(e Expr) (k keyPair, ok bool) {
	eq, isCall := e.(*Call)
	if !isCall || eq.Fn.Name != "=" || len(eq.Args) != 2 || !hashable(eq.Args[0].Type(), eq.Args[1].Type()) {
		return k, false
	}
	in, out, ok := c.sides(eq)
	return keyPair{eq: eq, in: in, out: out}, ok
}

// sides returns the inner and the outer operand of a comparison. ok is false unless there is one of
// each.
func (c *correlation) sides(cmp *Call) (in, out Expr, ok bool) {
	for i := range 2 {
		in, out = cmp.Args[i], cmp.Args[1-i]
		if c.inside.covers(in) && hasColumns(in) && c.inside.unusedBy(out) && !contains(in, computedInPlace) && !contains(out, computedInPlace) {
			return in, out, true
		}
	}
	return nil, nil, false
}

// computedInPlace reports whether the node e cannot move into or out of a subquery.
func computedInPlace(e Expr) bool {
	_, sub := e.(*subqueryExpr)
	return sub || immovable(e)
}

func hasColumns(e Expr) bool {
	return contains(e, func(x Expr) bool { _, ok := x.(*columnVar); return ok })
}

// definedIn returns all relations in a query and the queries inside it.
func definedIn(q *query) relSet {
	s := relSet{}
	var add func(*query)
	add = func(q *query) {
		if b, ok := q.body.(*selectBody); ok {
			eachRelation(b.from, func(r *relation) { s[r] = true })
		}
		q.eachNested(add)
		q.eachSlot(func(e *Expr) {
			walk(*e, func(x Expr) bool {
				if sub, ok := x.(*subqueryExpr); ok {
					add(sub.query)
				}
				return true
			})
		})
	}
	add(q)
	return s
}

// covers reports whether e references only relations in s.
func (s relSet) covers(e Expr) bool {
	ok := true
	walkDeep(e, func(x Expr) { ok = ok && !s.isForeign(x) })
	return ok
}

// coversQuery is like covers for a query.
func (s relSet) coversQuery(q *query) bool {
	ok := true
	eachQueryExpr(q, func(x Expr) { ok = ok && !s.isForeign(x) })
	return ok
}

// coversItem is like covers for a FROM item.
func (s relSet) coversItem(it fromItem) bool {
	ok := true
	fromSlots(it, func(e *Expr) { ok = ok && s.covers(*e) })
	eachRelation(it, func(r *relation) {
		if r.query != nil {
			ok = ok && s.coversQuery(r.query)
		}
	})
	return ok
}

// isForeign reports whether e is a column of a relation outside s. Group references and outer
// aggregates belong to a query, not to a relation, and always count as foreign.
func (s relSet) isForeign(e Expr) bool {
	switch e := e.(type) {
	case *columnVar:
		return !s[e.rel]
	case *groupRef, *outerAgg:
		return true
	}
	return false
}

// unusedBy reports whether e references no relation in s.
func (s relSet) unusedBy(e Expr) bool { return len(s.used(e)) == 0 }
