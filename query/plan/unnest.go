package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
)

// unnest makes joins of correlated subqueries. A subquery that is connected with the
// query around it by equalities becomes a relation grouped by its side of them, joined
// once, in place of a plan that runs for each row:
//
//	SELECT … FROM o WHERE o.x > (SELECT avg(i.y) FROM i WHERE i.k = o.k)
//	SELECT … FROM o LEFT JOIN (SELECT i.k, avg(i.y) FROM i GROUP BY i.k) d ON d.k = o.k WHERE o.x > d.avg
//
// The relation has one row for a key, so that no row of the query is lost or repeated;
// where the condition refuses NULL the planner makes the join an inner one. What the
// subquery computes from its aggregations stays where the subquery stood.
//
// Expressions may then be computed for rows that no row around would have asked for. If
// one fails, the statement is planned again without this (Options.KeepSubqueries), so
// that an error is reported only where it has to be.
//
// EXISTS and IN that are conditions of WHERE are left to plansemi.go.
type unnester struct {
	dialect    fn.Dialect
	statistics StatisticsOf
	rules      ruleConfig
	seen       map[*query]bool
	changed    bool
}

// unnest rewrites a query and all queries inside it, and reports whether it changed
// any.
func unnest(q *query, d fn.Dialect, s StatisticsOf, rules ruleConfig) bool {
	u := unnester{dialect: d, statistics: s, rules: rules, seen: map[*query]bool{}}
	u.query(q)
	return u.changed
}

// query goes from the inside out: a subquery whose own subqueries are joins can become
// one too.
func (u *unnester) query(q *query) {
	if u.seen[q] {
		return
	}
	u.seen[q] = true
	q.inner(u.query)
	found := false
	q.slots(func(e *Expr) {
		walk(*e, func(x Expr) bool {
			if s, ok := x.(*subExpr); ok {
				found = true
				u.query(s.query)
			}
			return true
		})
	})
	b, ok := q.body.(*selectBody)
	if !ok {
		return
	}
	if b.grouped && q.only(rewritableOutput|clauseGapFill) {
		if u.rules.enabled(ruleEagerAggregation) {
			u.groupEarly(b)
		}
		if u.rules.enabled(ruleEagerKeyAggregation) {
			u.groupNarrow(b)
		}
	}
	if !found || len(b.from.items) == 0 {
		return
	}
	if u.rules.enabled(ruleSplitAggregation) && q.only(rewritableOutput|clauseOuterAggregate) {
		u.overGroups(b)
	}
	if q.only(rewritableOutput | clauseOuterAggregate | clauseGroupingSets | clauseGapFill) {
		j := subJoins{unnester: u, body: b, local: relsOf(b.from)}
		j.rewrite()
	}
}

// subJoins replaces the subqueries of one SELECT.
type subJoins struct {
	*unnester
	body  *selectBody
	local relSet
	done  []replacedSub
	joins []subJoin
}

// replacedSub is a subquery with what stands for it.
type replacedSub struct {
	sub *subExpr
	by  Expr
}

// subJoin is a relation to join.
type subJoin struct {
	rel *relation
	on  []Expr
}

// rewrite replaces what is computed for each row of FROM. Subqueries in what is
// computed from groups stay.
func (j *subJoins) rewrite() {
	b := j.body
	for i, c := range b.from.where {
		b.from.where[i] = j.condition(c)
	}
	if b.grouped {
		groups := slices.Clone(b.groupBy)
		for i, g := range b.groupBy {
			groups[i] = j.expr(g)
		}
		b.rewriteOutput(func(e Expr) Expr { return j.grouped(e, groups) })
		b.groupBy = groups
	} else {
		b.rewriteOutput(j.expr)
	}
	if len(j.joins) > 0 {
		j.install()
	}
}

// expr replaces the subqueries of an expression.
func (j *subJoins) expr(e Expr) Expr {
	return rewrite(e, func(x Expr) Expr {
		if s, ok := x.(*subExpr); ok {
			return j.subquery(s)
		}
		return x
	})
}

// grouped replaces the subqueries of an expression over groups where they are parts of
// aggregations or of what is grouped by.
func (j *subJoins) grouped(e Expr, groups []Expr) Expr {
	return rewrite(e, func(x Expr) Expr {
		for i, g := range j.body.groupBy {
			if g != groups[i] && equal(g, x) {
				return groups[i]
			}
		}
		if _, ok := x.(*aggExpr); ok {
			return j.expr(x)
		}
		return x
	})
}

// decorrelationRules maps each kind of subquery to the rule that turns it into a join.
var decorrelationRules = map[SubqueryKind]Rules{
	SubqueryScalar: ruleDecorrelateScalar, SubqueryExists: ruleDecorrelateExists, SubqueryArray: ruleDecorrelateArray,
	SubqueryAny: ruleDecorrelateQuantified, SubqueryAll: ruleDecorrelateQuantified,
}

// subquery returns what stands for a subquery, itself if it stays.
func (j *subJoins) subquery(s *subExpr) Expr {
	if s.fetched || !j.rules.enabled(decorrelationRules[s.kind]) || isVolatile(s.query) || !readsStored(s.query) {
		return s
	}
	for _, d := range j.done {
		if d.sub.equal(s) {
			return d.by
		}
	}
	by := Expr(s)
	switch s.kind {
	case SubqueryScalar:
		by = j.scalar(s)
	case SubqueryExists:
		by = j.exists(s)
	case SubqueryArray:
		by = j.array(s)
	case SubqueryAny, SubqueryAll:
		by = j.quantified(s)
	}
	j.done = append(j.done, replacedSub{s, by})
	return by
}

// readsStored reports whether a query reads a stored table. Those of the catalog are
// small, and not worth a join.
func readsStored(q *query) bool {
	for r := range definedIn(q) {
		if r.table != nil && r.table.Table != nil || r.cte != nil {
			return true
		}
	}
	return false
}

// connects reports whether a subquery can become a join with the relations of this
// SELECT.
func (j *subJoins) connects(c *correlation) bool {
	return len(c.loose) == 0 && slices.ContainsFunc(c.keys, func(k keyPair) bool { return len(j.local.used(k.out)) > 0 })
}

// derive adds a relation to the joins: the subquery grouped by its keys, with more
// outputs. It returns the relation and the first of these outputs.
func (j *subJoins) derive(c *correlation, outputs []Expr) (*relation, int) {
	rel, on, first := c.grouped(outputs)
	j.add(subJoin{rel, on})
	return rel, first
}

func (j *subJoins) add(s subJoin) {
	j.joins = append(j.joins, s)
	j.changed = true
}

// grouped makes a relation of a subquery: its keys, of which each is there once, and
// aggregations from column first on. on are the conditions that join it.
func (c *correlation) grouped(outputs []Expr) (rel *relation, on []Expr, first int) {
	b := &selectBody{from: &fromGroup{items: c.items, where: c.own}, grouped: true}
	q := &query{body: b}
	var groups exprIndex
	at := make([]int, len(c.keys))
	for i, k := range c.keys {
		if at[i] = groups.find(b.groupBy, k.in); at[i] < 0 {
			at[i] = len(b.groupBy)
			b.groupBy = append(b.groupBy, k.in)
		}
	}
	for _, e := range slices.Concat(b.groupBy, outputs) {
		name := exprName(e)
		b.targets = append(b.targets, target{name: name, expr: e})
		q.cols = append(q.cols, queryCol{name: name, typ: e.Type()})
	}
	rel = newQueryRelation("subquery", q)
	for i, k := range c.keys {
		on = append(on, k.with(rel.ref(at[i], -1)))
	}
	return rel, on, len(b.groupBy)
}

// install puts the joins around FROM. Conditions that do not need them stay inside.
func (j *subJoins) install() {
	b := j.body
	added := relSet{}
	for _, s := range j.joins {
		added[s.rel] = true
	}
	inner := &fromGroup{items: b.from.items}
	var rest []Expr
	for _, c := range b.from.where {
		if added.lacks(c) {
			inner.where = append(inner.where, c)
		} else {
			rest = append(rest, c)
		}
	}
	it := fromItem(inner)
	for _, s := range j.joins {
		it = &joinItem{kind: JoinLeft, left: it, right: &relItem{s.rel}, on: s.on}
	}
	b.from = &fromGroup{items: []fromItem{it}, where: rest}
}
