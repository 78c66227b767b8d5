package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// unnester turns correlated subqueries into joins (Kim, 1982; Ganski and Wong, 1987). A
// subquery that is correlated by equalities becomes a derived table grouped by the inner keys:
//
//	SELECT … FROM o WHERE o.x > (SELECT avg(i.y) FROM i WHERE i.k = o.k)
//	SELECT … FROM o LEFT JOIN (SELECT i.k, avg(i.y) FROM i GROUP BY i.k) d ON d.k = o.k WHERE o.x > d.avg
//
// The derived table has one row per key, so the left join neither drops nor duplicates rows.
// Expressions over the subquery's aggregates stay where the subquery was.
//
// The new plan evaluates expressions for keys that no outer row has, so it defers their errors; see
// decorrelate_errors.go.
//
// EXISTS and IN at the top level of WHERE become semi joins in package physical instead.
type unnester struct {
	ctx        *fn.Context
	dialect    fn.Dialect
	statistics plan.StatisticsOf
	estimator  Estimator
	rules      optrule.Config
	seen       map[*logical.Query]bool
}

// Decorrelate applies decorrelation and eager aggregation to q and all nested queries.
func Decorrelate(ctx *fn.Context, q *logical.Query, d fn.Dialect, s plan.StatisticsOf, est Estimator, rules optrule.Config) {
	u := unnester{ctx: ctx, dialect: d, statistics: s, estimator: est, rules: rules, seen: map[*logical.Query]bool{}}
	u.query(q)
}

// query rewrites q and the queries nested in it. It works bottom-up, because decorrelating an inner
// subquery can make an outer one eligible.
func (u *unnester) query(q *logical.Query) {
	if u.seen[q] {
		return
	}
	u.seen[q] = true
	q.EachNested(u.query)
	found := false
	q.EachSlot(func(e *plan.Expr) {
		plan.Walk(*e, func(x plan.Expr) bool {
			if s, ok := x.(*logical.SubqueryExpr); ok {
				found = true
				u.query(s.Query)
			}
			return true
		})
	})
	b, ok := q.Body.(*logical.SelectBody)
	if !ok {
		return
	}
	if u.rules.Enabled(optrule.DecorrelateLateral) {
		if u.decorrelateLaterals(q, b.From, nil) && u.rules.Enabled(optrule.PullUpSubquery) {
			pullUp(q, b)
		}
	}
	u.joinNearestLaterals(q, b.From, nil) // after pullUp, which could replace an operand with a constant
	if b.Grouped && q.Only(logical.RewritableOutput|logical.ClauseGapFill) {
		if u.rules.Enabled(optrule.EagerAggregation) {
			u.aggregateBeforeLeftJoin(b)
		}
		if u.rules.Enabled(optrule.EagerKeyAggregation) {
			u.aggregateByJoinKey(b)
		}
		if u.rules.Enabled(optrule.LateDimensionJoin) {
			u.joinDimensionLate(q, b)
		}
		if u.rules.Enabled(optrule.PivotAggregation) {
			u.aggregateBeforePivot(q, b)
		}
	}
	if !found || len(b.From.Items) == 0 {
		return
	}
	if u.rules.Enabled(optrule.SplitAggregation) && q.Only(logical.RewritableOutput|logical.ClauseOuterAggregate) {
		u.splitAggregation(b)
	}
	if q.Only(logical.RewritableOutput | logical.ClauseOuterAggregate | logical.ClauseGroupingSets | logical.ClauseGapFill) {
		j := subJoins{unnester: u, owner: q, body: b, local: logical.RelsOf(b.From), isClosed: logical.IsClosed(q)}
		j.rewrite()
	}
}

// subJoins decorrelates the subqueries of one SELECT by turning them into joins.
type subJoins struct {
	*unnester
	owner    *logical.Query // the query that body belongs to
	body     *logical.SelectBody
	local    logical.RelSet
	isClosed bool // owner has no outer references; computed first, because pending joins look like such references
	done     []replacedSub
	joins    []subJoin
	// failures holds the deferred errors of the subquery that is being decorrelated.
	failures []plan.Expr
}

// replacedSub is a subquery and its replacement.
type replacedSub struct {
	sub *logical.SubqueryExpr
	by  plan.Expr
}

// subJoin is a decorrelated subquery and its join predicates.
type subJoin struct {
	rel  *logical.Relation
	on   []plan.Expr
	asof bool
}

// rewrite decorrelates the subqueries that are evaluated per input row. Subqueries above the
// aggregation remain.
func (j *subJoins) rewrite() {
	b := j.body
	for i, c := range b.From.Where {
		b.From.Where[i] = j.condition(c)
		if _, isJoin := logical.MatchSemiJoin(b.From.Where[i], j.local, j.rules); !isJoin && j.rules.Enabled(optrule.PrecomputeSubquery) {
			b.From.Where[i] = j.withInLists(b.From.Where[i])
		}
	}
	if b.Grouped {
		groups := slices.Clone(b.GroupBy)
		for i, g := range b.GroupBy {
			groups[i] = j.expr(g)
		}
		b.RewriteOutput(func(e plan.Expr) plan.Expr { return j.grouped(e, groups) })
		b.GroupBy = groups
	} else {
		b.RewriteOutput(j.expr)
	}
	if len(j.joins) > 0 {
		j.install()
	}
}

// expr replaces the subqueries of an expression.
func (j *subJoins) expr(e plan.Expr) plan.Expr {
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if s, ok := x.(*logical.SubqueryExpr); ok {
			return j.subquery(s)
		}
		return x
	})
}

// grouped decorrelates the subqueries inside the aggregates and group keys of e.
func (j *subJoins) grouped(e plan.Expr, groups []plan.Expr) plan.Expr {
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		for i, g := range j.body.GroupBy {
			if g != groups[i] && plan.SameExpr(g, x) {
				return groups[i]
			}
		}
		if _, ok := x.(*logical.AggExpr); ok {
			return j.expr(x)
		}
		return x
	})
}

// decorrelationRules maps each kind of subquery to the rule that turns it into a join.
var decorrelationRules = map[plan.SubqueryKind]optrule.Set{
	plan.SubqueryScalar: optrule.DecorrelateScalar, plan.SubqueryExists: optrule.DecorrelateExists, plan.SubqueryArray: optrule.DecorrelateArray,
	plan.SubqueryAny: optrule.DecorrelateQuantified, plan.SubqueryAll: optrule.DecorrelateQuantified,
}

// subquery returns the replacement for s, or s if it cannot be decorrelated.
func (j *subJoins) subquery(s *logical.SubqueryExpr) plan.Expr {
	if s.Fetched || !j.rules.Enabled(decorrelationRules[s.Kind]) || logical.IsVolatile(s.Query) || !readsStored(s.Query) {
		return s
	}
	for _, d := range j.done {
		if d.sub.Equal(s) {
			return d.by
		}
	}
	by := plan.Expr(s)
	j.failures = nil
	switch s.Kind {
	case plan.SubqueryScalar:
		by = j.scalar(s)
	case plan.SubqueryExists:
		by = j.exists(s)
	case plan.SubqueryArray:
		by = j.array(s)
	case plan.SubqueryAny, plan.SubqueryAll:
		by = j.quantified(s)
	}
	by = j.unlessFailed(by)
	j.done = append(j.done, replacedSub{s, by})
	return by
}

// unlessFailed returns an expression that raises the first error in j.failures, and otherwise equals e.
func (j *subJoins) unlessFailed(e plan.Expr) plan.Expr {
	if len(j.failures) == 0 {
		return e
	}
	return plan.UnlessError(logical.CoalesceOf(j.failures, schema.Text), e)
}

// readsStored reports whether a query reads a stored table or a CTE. Catalog tables are too small
// to benefit from a join.
func readsStored(q *logical.Query) bool {
	for r := range logical.DefinedIn(q) {
		if r.Table != nil && r.Table.Table != nil || r.CTE != nil {
			return true
		}
	}
	return false
}

// canJoin reports whether a subquery can become a join with the relations of this
// SELECT.
func (j *subJoins) canJoin(c *correlation) bool {
	return len(c.residual) == 0 && c.canDeferErrors() && slices.ContainsFunc(c.keys, func(k keyPair) bool { return len(j.local.Used(k.out)) > 0 })
}

// derive groups the subquery by its correlation keys, computes the aggregates aggs per group, and
// records a left join with the result. It returns the derived table and the column index of aggs[0].
func (j *subJoins) derive(c *correlation, aggs []plan.Expr) (*logical.Relation, int) {
	safe, errs := j.deferErrors(c)
	aggs, _ = plan.RewriteList(aggs, errs.catchOperands)
	return j.joinGroups(&safe, aggs, errs)
}

// grouped builds a derived table that groups the subquery by its keys. The outputs start at column
// first, and on holds the join predicates.
func (c *correlation) grouped(outputs []plan.Expr) (rel *logical.Relation, on []plan.Expr, first int) {
	b := &logical.SelectBody{From: &logical.FromGroup{Items: c.items, Where: c.own}, Grouped: true, GroupBy: slices.Clone(c.groupBy)}
	q := &logical.Query{Body: b}
	var groups logical.ExprIndex
	at := make([]int, len(c.keys))
	for i, k := range c.keys {
		if at[i] = groups.Find(b.GroupBy, k.in); at[i] < 0 {
			at[i] = len(b.GroupBy)
			b.GroupBy = append(b.GroupBy, k.in)
		}
	}
	for _, e := range slices.Concat(b.GroupBy, outputs) {
		name := logical.ExprName(e)
		b.Targets = append(b.Targets, logical.Target{Name: name, Expr: e})
		q.Cols = append(q.Cols, logical.OutputColumn{Name: name, Typ: e.Type()})
	}
	rel = logical.NewQueryRelation("subquery", q)
	for i, k := range c.keys {
		on = append(on, k.with(rel.Ref(at[i], -1)))
	}
	return rel, on, len(b.GroupBy)
}

// install left-joins the decorrelated subqueries to the FROM clause. WHERE predicates that do not
// reference the subqueries stay below the new joins, unless a subquery guards them.
func (j *subJoins) install() {
	b := j.body
	added := logical.RelSet{}
	for _, s := range j.joins {
		added[s.rel] = true
	}
	below, rest := norm.SplitConjuncts(b.From.Where, j.local, logical.UseCounts{}, func(c plan.Expr) bool { return !added.UnusedBy(c) })
	it := logical.FromItem(&logical.FromGroup{Items: b.From.Items, Where: below})
	for _, s := range j.joins {
		it = &logical.JoinItem{Kind: plan.JoinLeft, Left: it, Right: &logical.RelItem{Rel: s.rel}, On: s.on, Asof: s.asof}
	}
	b.From = &logical.FromGroup{Items: []logical.FromItem{it}, Where: rest}
}
