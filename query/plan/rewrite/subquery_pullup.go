package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// pullUp merges one level of the subqueries in FROM into the query, and reports whether it merged any.
func pullUp(q *logical.Query, b *logical.SelectBody) bool {
	p := subqueryPuller{parent: q, body: b, subst: map[*logical.Relation]*logical.SelectBody{}, sizes: map[*logical.Relation][]int{}}
	p.item(b.From, false)
	if len(p.subst) == 0 {
		return false
	}
	q.CTEs = append(q.CTEs, p.ctes...)
	logical.Substitute(q, p.replace)
	return true
}

// subqueryPuller holds the state of one pass of subquery pull-up.
type subqueryPuller struct {
	parent *logical.Query
	body   *logical.SelectBody // the SELECT of parent
	subst  map[*logical.Relation]*logical.SelectBody
	// sizes holds, for each relation in subst, the node count of each output expression after
	// substitution.
	sizes map[*logical.Relation][]int
	uses  logical.UseCounts // column use counts of parent; nil until needed
	ctes  []*logical.CTEDef
	// full is true if no more derived tables may be pulled up in this pass. It is set after pulling
	// up one whose select list contains a subquery.
	full bool
}

// item returns the replacement for a FROM item. nullable is true on the nullable side of an outer
// join.
func (p *subqueryPuller) item(it logical.FromItem, nullable bool) logical.FromItem {
	switch it := it.(type) {
	case *logical.RelItem:
		b := p.mergeable(it.Rel, nullable)
		if b == nil {
			return it
		}
		p.subst[it.Rel] = b
		p.full = slices.ContainsFunc(b.Targets, func(t logical.Target) bool { return logical.HasSubquery(t.Expr) })
		p.ctes = append(p.ctes, it.Rel.Query.CTEs...)
		return b.From
	case *logical.JoinItem:
		it.Left = p.item(it.Left, nullable || it.Kind == plan.JoinRight || it.Kind == plan.JoinFull)
		it.Right = p.item(it.Right, nullable || it.Kind == plan.JoinLeft || it.Kind == plan.JoinFull)
	case *logical.FromGroup:
		for i := range it.Items {
			it.Items[i] = p.item(it.Items[i], nullable)
		}
	}
	return it
}

func (p *subqueryPuller) replace(e plan.Expr) plan.Expr {
	v, ok := e.(*logical.ColumnVar)
	if !ok {
		return e
	}
	b := p.subst[v.Rel]
	if b == nil {
		return e
	}
	// Replace the column with the expression that defines it. Recurse, because that expression may
	// read a column of another derived table that is pulled up in the same pass.
	return logical.SubstituteExpr(logical.AtLocation(b.Targets[v.Col].Expr, v.Loc), p.replace)
}

// mergeable returns the body of a subquery that can be merged, else nil.
func (p *subqueryPuller) mergeable(rel *logical.Relation, nullable bool) *logical.SelectBody {
	q := rel.Query
	if q == nil || p.full || rel.NotInValues {
		return nil
	}
	b := q.SelectWith(logical.ClauseWith)
	if b == nil || nullable && len(b.From.Items) == 0 || logical.IsVolatile(q) {
		return nil
	}
	// A correlated CTE may read a relation of the parent, which the parent's WITH cannot see.
	if slices.ContainsFunc(q.CTEs, func(c *logical.CTEDef) bool { return !c.IsClosed() }) {
		return nil
	}
	own, pinned := logical.RelsOf(b.From), p.pinnedColumns(rel)
	for i, t := range b.Targets {
		v, isVar := t.Expr.(*logical.ColumnVar)
		switch {
		case nullable && !(isVar && own[v.Rel]):
			// The subquery is on the nullable side of an outer join, so its outputs must be NULL in
			// unmatched rows. A constant or expression that is pulled above the join might not be
			// NULL.
			return nil
		case !isVar && pinned[i], logical.HasSubquery(t.Expr) && hasRowNotIn(p.parent):
			return nil
		case logical.HasSubquery(t.Expr) && (len(p.subst) > 0 || logical.CountUses(p.parent).Count(rel, i) > 1):
			// Pull-up copies an output expression to each place that uses it. An expression with a
			// subquery must not be duplicated, because rewrite rules modify subqueries in place.
			// Its uses cannot be counted while earlier pull-ups are still pending in p.subst.
			return nil
		}
	}
	if p.feedsVolatileKey(rel) || !p.fitsWhenCopied(rel, b) {
		return nil
	}
	return b
}

// hasRowNotIn reports whether q contains a NOT IN on several columns, which cannot become a join if they contain a subquery.
func hasRowNotIn(q *logical.Query) bool {
	for rel := range logical.DefinedIn(q) {
		if rel.NotInValues {
			return true
		}
	}
	return false
}

// fitsWhenCopied reports whether each output expression of the derived table rel can be inlined at
// all its uses without adding more than logical.MaxCopiedNodes nodes. If so, it records the
// expressions' sizes in p.sizes, for checking a later LATERAL subquery that references them.
func (p *subqueryPuller) fitsWhenCopied(rel *logical.Relation, b *logical.SelectBody) bool {
	sizes := make([]int, len(b.Targets))
	for i, t := range b.Targets {
		sizes[i] = logical.SubstitutedSize(t.Expr, func(v *logical.ColumnVar) int {
			if known := p.sizes[v.Rel]; v.Col < len(known) {
				return known[v.Col]
			}
			return 1
		})
		if sizes[i] == 1 {
			continue
		}
		if p.uses == nil {
			p.uses = logical.CountUses(p.parent)
		}
		if (p.uses.Count(rel, i)-1)*sizes[i] > logical.MaxCopiedNodes {
			return false
		}
	}
	p.sizes[rel] = sizes
	return true
}

// pinnedColumns returns the columns of rel that correlated subqueries reference above the parent's
// GROUP BY, for example in HAVING. Such a reference can match a group key only as a plain column,
// so pull-up must not replace it with an expression.
func (p *subqueryPuller) pinnedColumns(rel *logical.Relation) map[int]bool {
	if !p.body.Grouped {
		return nil
	}
	pinned := map[int]bool{}
	note := func(e plan.Expr) {
		outsideAggs(e, func(x plan.Expr) bool {
			if s, ok := x.(*logical.SubqueryExpr); ok {
				logical.EachQueryExpr(s.Query, func(y plan.Expr) {
					if v, ok := y.(*logical.ColumnVar); ok && v.Rel == rel {
						pinned[v.Col] = true
					}
				})
			}
			return false
		})
	}
	p.body.EachOutput(note)
	note(p.body.Having)
	return pinned
}

// feedsVolatileKey reports whether a volatile call in the parent's select list reads rel and may
// also be a sort or group key, as with ORDER BY 1. The output and the key are evaluated once only
// because they are the same pointer. Substituting the arguments would turn them into two separate
// calls.
func (p *subqueryPuller) feedsVolatileKey(rel *logical.Relation) bool {
	b, self := p.body, logical.RelSet{rel: true}
	if len(b.Order)+len(b.GroupBy)+len(b.DistinctOn) == 0 && b.Qualify == nil {
		return false
	}
	return slices.ContainsFunc(b.Targets, func(t logical.Target) bool {
		return plan.Contains(t.Expr, func(e plan.Expr) bool { return plan.IsVolatileCall(e) && !plan.IsElement(e) && !self.UnusedBy(e) })
	})
}
