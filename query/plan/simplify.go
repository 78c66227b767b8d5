package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// simplify inlines CTEs, pulls up subqueries, pushes predicates down and prunes unused columns, in
// q and all nested queries.
func simplify(ctx *fn.Context, q *query, rules ruleConfig) {
	if b, ok := q.body.(*selectBody); ok {
		b.from.where = slices.DeleteFunc(b.from.where, func(e Expr) bool { return isTrue(fold(ctx, e, false)) })
		for merged := true; merged; {
			if rules.enabled(ruleInlineCTE) {
				inlineCTEs(b.from)
			}
			merged = rules.enabled(rulePullUpSubquery) && pullUp(q, b)
		}
		if rules.enabled(rulePushPredicate) {
			pushPredicates(b)
		}
		if rules.enabled(rulePruneColumns) {
			pruneTargets(q, b)
		}
	}
	q.eachSlot(func(e *Expr) {
		walk(*e, func(x Expr) bool {
			if s, ok := x.(*subqueryExpr); ok {
				if s.kind == SubqueryExists && rules.enabled(ruleSimplifyExists) {
					simplifyExists(s.query)
				}
				simplify(ctx, s.query, rules)
			}
			return true
		})
	})
	q.eachNested(func(c *query) { simplify(ctx, c, rules) })
}

// inlineCTEs turns CTEs with a single reference into derived tables.
func inlineCTEs(it fromItem) {
	eachRelation(it, func(r *relation) {
		if c := r.cte; c != nil && c.refs == 1 && !c.recursive && !c.materialized && !isVolatile(c.query) {
			r.query, r.cte = c.query, nil
			c.query = emptyQuery()
		}
	})
}

// emptyQuery stands in for a CTE that was inlined.
func emptyQuery() *query { return &query{body: &valuesBody{}} }

// pullUp merges one level of the subqueries in FROM into the query, and reports whether it merged any.
func pullUp(q *query, b *selectBody) bool {
	p := subqueryPuller{parent: q, body: b, subst: map[*relation]*selectBody{}, sizes: map[*relation][]int{}}
	p.item(b.from, false)
	if len(p.subst) == 0 {
		return false
	}
	q.ctes = append(q.ctes, p.ctes...)
	substitute(q, p.replace)
	return true
}

// subqueryPuller holds the state of one pass of subquery pull-up.
type subqueryPuller struct {
	parent *query
	body   *selectBody // of parent
	subst  map[*relation]*selectBody
	sizes  map[*relation][]int // nodes of each output of a relation in subst, after substitution
	uses   useCounts           // of parent; nil until needed
	ctes   []*cteDef
	// full is true once an output with a subquery is in subst, which ends the pass.
	full bool
}

// item returns the replacement for a FROM item. nullable is true on the nullable side of an outer
// join.
func (p *subqueryPuller) item(it fromItem, nullable bool) fromItem {
	switch it := it.(type) {
	case *relItem:
		b := p.mergeable(it.rel, nullable)
		if b == nil {
			return it
		}
		p.subst[it.rel] = b
		p.full = slices.ContainsFunc(b.targets, func(t target) bool { return hasSubExpr(t.expr) })
		p.ctes = append(p.ctes, it.rel.query.ctes...)
		return b.from
	case *joinItem:
		it.left = p.item(it.left, nullable || it.kind == JoinRight || it.kind == JoinFull)
		it.right = p.item(it.right, nullable || it.kind == JoinLeft || it.kind == JoinFull)
	case *fromGroup:
		for i := range it.items {
			it.items[i] = p.item(it.items[i], nullable)
		}
	}
	return it
}

func (p *subqueryPuller) replace(e Expr) Expr {
	v, ok := e.(*columnVar)
	if !ok {
		return e
	}
	b := p.subst[v.rel]
	if b == nil {
		return e
	}
	// The target may itself come from a subquery that is merged with this one.
	return substituteExpr(atLocation(b.targets[v.col].expr, v.loc), p.replace)
}

// mergeable returns the body of a subquery that can be merged, else nil.
func (p *subqueryPuller) mergeable(rel *relation, nullable bool) *selectBody {
	q := rel.query
	if q == nil || p.full {
		return nil
	}
	b := q.selectWith(clauseWith)
	if b == nil || nullable && len(b.from.items) == 0 || isVolatile(q) {
		return nil
	}
	// A correlated CTE may read a relation of the parent, which the parent's WITH cannot see.
	if slices.ContainsFunc(q.ctes, func(c *cteDef) bool { return !c.isClosed() }) {
		return nil
	}
	own, pinned := relsOf(b.from), p.pinnedColumns(rel)
	for i, t := range b.targets {
		v, isVar := t.expr.(*columnVar)
		switch {
		case nullable && !(isVar && own[v.rel]): // the join NULL-extends nothing else
			return nil
		case !isVar && pinned[i]:
			return nil
		case hasSubExpr(t.expr) && (len(p.subst) > 0 || countUses(p.parent).count(rel, i) > 1):
			// Rules change a subquery in place, so it must not be copied. References are counted
			// only while no substitution is pending.
			return nil
		}
	}
	if p.feedsVolatileKey(rel) || !p.fitsWhenCopied(rel, b) {
		return nil
	}
	return b
}

// fitsWhenCopied reports whether the outputs of rel are small enough to be copied to each of their
// uses. If so, it records their sizes, because a LATERAL subquery may copy them again.
func (p *subqueryPuller) fitsWhenCopied(rel *relation, b *selectBody) bool {
	sizes := make([]int, len(b.targets))
	for i, t := range b.targets {
		sizes[i] = substitutedSize(t.expr, func(v *columnVar) int {
			if known := p.sizes[v.rel]; v.col < len(known) {
				return known[v.col]
			}
			return 1
		})
		if sizes[i] == 1 {
			continue
		}
		if p.uses == nil {
			p.uses = countUses(p.parent)
		}
		if (p.uses.count(rel, i)-1)*sizes[i] > maxCopiedNodes {
			return false
		}
	}
	p.sizes[rel] = sizes
	return true
}

// pinnedColumns returns the columns of rel that subqueries read after the parent has aggregated. They
// are looked up among the group keys as columns, so no expression can replace them.
func (p *subqueryPuller) pinnedColumns(rel *relation) map[int]bool {
	if !p.body.grouped {
		return nil
	}
	pinned := map[int]bool{}
	note := func(e Expr) {
		outsideAggs(e, func(x Expr) bool {
			if s, ok := x.(*subqueryExpr); ok {
				eachQueryExpr(s.query, func(y Expr) {
					if v, ok := y.(*columnVar); ok && v.rel == rel {
						pinned[v.col] = true
					}
				})
			}
			return false
		})
	}
	p.body.eachOutput(note)
	note(p.body.having)
	return pinned
}

// feedsVolatileKey reports whether rel is an argument of a volatile call that may be both an output
// and a key of the parent, as with ORDER BY 1. The two are recognized as one call by their identity,
// which a substitution in the arguments would destroy.
func (p *subqueryPuller) feedsVolatileKey(rel *relation) bool {
	b, self := p.body, relSet{rel: true}
	if len(b.order)+len(b.groupBy)+len(b.distinctOn) == 0 && b.qualify == nil {
		return false
	}
	return slices.ContainsFunc(b.targets, func(t target) bool {
		return contains(t.expr, func(e Expr) bool { return isVolatileCall(e) && !isElement(e) && !self.unusedBy(e) })
	})
}

func hasSubExpr(e Expr) bool {
	return contains(e, func(x Expr) bool { _, ok := x.(*subqueryExpr); return ok })
}

// immovable reports whether the node e must be evaluated at the query level where it is written.
func immovable(e Expr) bool {
	switch e := e.(type) {
	case *Call:
		return e.Fn.Set || e.Fn.Volatility == fn.Volatile
	case *aggExpr, *windowExpr, *groupingExpr, setNumber:
		return true
	}
	return false
}

// pushPredicates pushes each WHERE predicate that references a single derived table into that
// table.
func pushPredicates(b *selectBody) {
	for _, it := range b.from.items {
		r, ok := it.(*relItem)
		if !ok || r.rel.query == nil {
			continue
		}
		self := relSet{r.rel: true}
		var keep []Expr
		for _, c := range b.from.where {
			if onlyRefersTo(c, r.rel) && len(self.used(c)) == 1 && canPush(r.rel.query, r.rel, c) {
				push(r.rel.query, r.rel, c)
				continue
			}
			keep = append(keep, c)
		}
		b.from.where = keep
	}
}

// onlyRefersTo reports whether an expression has no subquery and no columns of
// other relations.
func onlyRefersTo(e Expr, rel *relation) bool {
	return !contains(e, func(x Expr) bool {
		if v, ok := x.(*columnVar); ok {
			return v.rel != rel
		}
		_, isSub := x.(*subqueryExpr)
		return isSub || immovable(x)
	})
}

// pushClauses are the clauses of a subquery into which a predicate can be pushed.
const pushClauses = clauseWith | clauseOrderBy | clauseBarrier | clauseGrouping | clauseHaving |
	clauseOuterAggregate | clauseWindow | clauseQualify | clauseSetFunction | clauseDistinct

// canPush reports whether filtering the rows of a query's input by a condition
// on its output is the same as filtering its output.
func canPush(q *query, rel *relation, cond Expr) bool {
	if !q.only(pushClauses) || q.barrier && !passesBarrier(q, rel, cond) {
		return false
	}
	if matchesRows(q) && distinguishesEqualValues(cond) {
		return false
	}
	switch b := q.body.(type) {
	case *setBody:
		return canPush(b.left, rel, cond) && canPush(b.right, rel, cond)
	case *selectBody:
		pushable := !contains(cond, func(e Expr) bool {
			v, ok := e.(*columnVar)
			return ok && !(pushableTarget(b, v.col) && keepsPartitions(b, b.targets[v.col].expr))
		})
		outputSize := func(v *columnVar) int { return nodeCount(b.targets[v.col].expr) }
		return pushable && substitutedSize(cond, outputSize)-nodeCount(cond) <= maxCopiedNodes
	}
	return false
}

// matchesRows reports whether the query may group, partition or deduplicate rows by equality.
func matchesRows(q *query) bool {
	if b, ok := q.body.(*setBody); ok {
		return b.kind != SetUnion || !b.all
	}
	return !q.only(clauseWith | clauseOrderBy | clauseBarrier | clauseSetFunction)
}

// distinguishesEqualValues reports whether a predicate may have different results for equal column
// values, as n::text = '1.0' has for the numerics 1 and 1.0. Pushing such a predicate below a GROUP BY
// would remove only some rows of a group.
func distinguishesEqualValues(e Expr) bool {
	var byValue bool // e depends only on the values of its operands, not on their representations
	switch e := e.(type) {
	case *columnVar:
		return !kernel.EqualImpliesIdentical(e.typ)
	case *IsNull, *In:
		byValue = true
	case *Call:
		byValue = negatedOperators[e.Fn.Name] != "" || e.Fn.Name == "jsonb_order_key"
	}
	found := false
	EachChild(e, func(operand Expr) {
		if c, ok := operand.(*Cast); ok && c.Typ.IsNumeric() {
			operand = c.Arg
		}
		if _, isColumn := operand.(*columnVar); !isColumn || !byValue {
			found = found || distinguishesEqualValues(operand)
		}
	})
	return found
}

// pushableTarget reports whether an output is a function of each input row, or
// of the group that the row belongs to.
func pushableTarget(b *selectBody, i int) bool {
	e := b.targets[i].expr
	if contains(e, func(x Expr) bool { _, sub := x.(*subqueryExpr); return sub || immovable(x) }) {
		return false
	}
	if !b.grouped {
		return true
	}
	if len(b.groupBy) == 0 {
		return false
	}
	for _, g := range b.groupBy {
		if SameExpr(g, e) {
			return true
		}
	}
	return false
}

func push(q *query, rel *relation, cond Expr) {
	switch b := q.body.(type) {
	case *setBody:
		push(b.left, rel, cond)
		push(b.right, rel, cond)
	case *selectBody:
		b.from.where = append(b.from.where, Rewrite(cond, func(e Expr) Expr {
			if v, ok := e.(*columnVar); ok && v.rel == rel {
				return b.targets[v.col].expr
			}
			return e
		}))
	}
}

// pruneTargets replaces the unused outputs of derived tables with NULL.
func pruneTargets(q *query, b *selectBody) {
	uses := countUses(q)
	eachRelation(b.from, func(r *relation) {
		if r.query != nil {
			pruneOutputs(r.query, func(i int) bool { return uses.count(r, i) == 0 })
		}
	})
}

// pruneClauses are the clauses of a subquery whose unused outputs can be dropped. Those of a SELECT
// have expressions of their own and do not refer to its outputs.
const pruneClauses = clauseWith | clauseOrderBy | clauseLimit | clauseOffset | clauseBarrier |
	clauseGrouping | clauseGroupingSets | clauseHaving | clauseOuterAggregate | clauseGapFill |
	clauseWindow | clauseQualify | clauseSetFunction | clauseDistinctOn

func pruneOutputs(q *query, unused func(int) bool) {
	if !q.only(pruneClauses) {
		return
	}
	switch b := q.body.(type) {
	case *setBody:
		if b.kind == SetUnion && b.all {
			unsorted := func(i int) bool {
				return unused(i) && !slices.ContainsFunc(q.order, func(k setKey) bool { return k.col == i })
			}
			pruneOutputs(b.left, unsorted)
			pruneOutputs(b.right, unsorted)
		}
	case *selectBody:
		for i, t := range b.targets {
			if unused(i) && q.cols[i].record == nil && !contains(t.expr, isSetCall) && !hasVolatile(t.expr) {
				b.targets[i].expr = &Const{Value: column.NullValue(q.cols[i].typ)}
			}
		}
	}
}

// simplifyExists drops the select list, DISTINCT, ORDER BY and LIMIT 1 of an EXISTS subquery.
// Aggregating queries are left alone, because aggregation determines the row count.
func simplifyExists(q *query) {
	b := q.selectWith(clauseWith | clauseOrderBy | clauseLimit | clauseDistinct | clauseWindow | clauseQualify)
	if b == nil {
		return
	}
	if isOne(q.limit) {
		q.limit = nil
	}
	for i := range b.targets {
		if contains(b.targets[i].expr, immovable) {
			return
		}
	}
	b.distinct, b.order = false, nil
	b.targets = []target{{name: "one", expr: &Const{Value: column.IntValue(schema.Int32, 1)}}}
	q.cols = []outputColumn{{name: "one", typ: schema.Int32}}
}

// useCounts counts the references to each column of each relation.
type useCounts map[*relation][]int

func countUses(q *query) useCounts {
	u := useCounts{}
	eachQueryExpr(q, func(e Expr) { u.add(e, 1) })
	return u
}

func (u useCounts) add(e Expr, n int) {
	if o, ok := e.(*outerAgg); ok {
		walkDeep(o.agg, func(x Expr) { u.add(x, n) })
	}
	v, ok := e.(*columnVar)
	if !ok {
		return
	}
	for len(u[v.rel]) <= v.col {
		u[v.rel] = append(u[v.rel], 0)
	}
	u[v.rel][v.col] += n
}

func (u useCounts) count(r *relation, col int) int {
	if c := u[r]; col < len(c) {
		return c[col]
	}
	return 0
}

// drop decrements the counts for an expression that was removed.
func (u useCounts) drop(e Expr) {
	walkDeep(e, func(x Expr) { u.add(x, -1) })
}

// hold increments the counts for an expression that was added.
func (u useCounts) hold(e Expr) { walkDeep(e, func(x Expr) { u.add(x, 1) }) }

// release decrements the counts for a planned predicate, but only for the relations in left and
// right. Its subqueries still need their own columns.
func (u useCounts) release(e Expr, left, right relSet) {
	walkDeep(e, func(x Expr) {
		if v, ok := x.(*columnVar); ok && (left[v.rel] || right[v.rel]) {
			u.add(v, -1)
		}
	})
}
