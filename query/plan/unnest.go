package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
)

// decorrelator turns correlated subqueries into joins (Kim, 1982; Ganski and Wong, 1987). A
// subquery that is correlated by equalities becomes a derived table grouped by the inner keys:
//
//	SELECT … FROM o WHERE o.x > (SELECT avg(i.y) FROM i WHERE i.k = o.k)
//	SELECT … FROM o LEFT JOIN (SELECT i.k, avg(i.y) FROM i GROUP BY i.k) d ON d.k = o.k WHERE o.x > d.avg
//
// The derived table has one row per key, so the left join neither drops nor duplicates rows.
// Expressions over the subquery's aggregates stay where the subquery was.
//
// The new plan evaluates expressions for keys that no outer row has. If it fails, the session
// re-plans with Options.KeepSubqueries, so that no spurious error is reported.
//
// EXISTS and IN at the top level of WHERE become semi joins in package physical instead.
type unnester struct {
	dialect    fn.Dialect
	statistics StatisticsOf
	rules      ruleConfig
	seen       map[*query]bool
	changed    bool
}

// decorrelate applies decorrelation and eager aggregation to q and all nested queries. It reports
// whether anything changed.
func decorrelate(q *query, d fn.Dialect, s StatisticsOf, rules ruleConfig) bool {
	u := unnester{dialect: d, statistics: s, rules: rules, seen: map[*query]bool{}}
	u.query(q)
	return u.changed
}

// query works bottom-up, because decorrelating inner subqueries can enable outer ones.
func (u *unnester) query(q *query) {
	if u.seen[q] {
		return
	}
	u.seen[q] = true
	q.eachNested(u.query)
	found := false
	q.eachSlot(func(e *Expr) {
		walk(*e, func(x Expr) bool {
			if s, ok := x.(*subqueryExpr); ok {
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
			u.aggregateBeforeLeftJoin(b)
		}
		if u.rules.enabled(ruleEagerKeyAggregation) {
			u.aggregateByJoinKey(b)
		}
	}
	if !found || len(b.from.items) == 0 {
		return
	}
	if u.rules.enabled(ruleSplitAggregation) && q.only(rewritableOutput|clauseOuterAggregate) {
		u.splitAggregation(b)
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

// replacedSub is a subquery and its replacement.
type replacedSub struct {
	sub *subqueryExpr
	by  Expr
}

// subJoin is a relation to join.
type subJoin struct {
	rel *relation
	on  []Expr
}

// rewrite decorrelates the subqueries that are evaluated per input row. Subqueries above the
// aggregation remain.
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
	return Rewrite(e, func(x Expr) Expr {
		if s, ok := x.(*subqueryExpr); ok {
			return j.subquery(s)
		}
		return x
	})
}

// grouped decorrelates the subqueries inside the aggregates and group keys of e.
func (j *subJoins) grouped(e Expr, groups []Expr) Expr {
	return Rewrite(e, func(x Expr) Expr {
		for i, g := range j.body.groupBy {
			if g != groups[i] && SameExpr(g, x) {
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

// subquery returns the replacement for s, or s if it cannot be decorrelated.
func (j *subJoins) subquery(s *subqueryExpr) Expr {
	if s.fetched || !j.rules.enabled(decorrelationRules[s.kind]) || isVolatile(s.query) || !readsStored(s.query) {
		return s
	}
	for _, d := range j.done {
		if d.sub.Equal(s) {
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

// readsStored reports whether a query reads a stored table or a CTE. Catalog tables are too small
// to benefit from a join.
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
	return len(c.residual) == 0 && slices.ContainsFunc(c.keys, func(k keyPair) bool { return len(j.local.used(k.out)) > 0 })
}

// derive joins the subquery, grouped by its keys and with extra outputs. It returns the derived
// table and the index of the first extra output.
func (j *subJoins) derive(c *correlation, outputs []Expr) (*relation, int) {
	rel, on, first := c.grouped(outputs)
	j.add(subJoin{rel, on})
	return rel, first
}

func (j *subJoins) add(s subJoin) {
	j.joins = append(j.joins, s)
	j.changed = true
}

// grouped builds a derived table that groups the subquery by its keys. The outputs start at column
// first, and on holds the join predicates.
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
		q.cols = append(q.cols, outputColumn{name: name, typ: e.Type()})
	}
	rel = newQueryRelation("subquery", q)
	for i, k := range c.keys {
		on = append(on, k.with(rel.ref(at[i], -1)))
	}
	return rel, on, len(b.groupBy)
}

// install adds the joins above FROM. Predicates that do not reference them stay below.
func (j *subJoins) install() {
	b := j.body
	added := relSet{}
	for _, s := range j.joins {
		added[s.rel] = true
	}
	inner := &fromGroup{items: b.from.items}
	var rest []Expr
	for _, c := range b.from.where {
		if added.unusedBy(c) {
			inner.where = append(inner.where, c)
		} else {
			rest = append(rest, c)
		}
	}
	it := fromItem(inner)
	for _, s := range j.joins {
		it = &joinItem{kind: JoinLeft, left: it, right: &relItem{rel: s.rel}, on: s.on}
	}
	b.from = &fromGroup{items: []fromItem{it}, where: rest}
}
