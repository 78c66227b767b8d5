package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// scalar decorrelates a scalar subquery.
func (j *subJoins) scalar(s *logical.SubqueryExpr) plan.Expr {
	if value := j.nearest(s); value != nil {
		return value
	}
	q := s.Query
	b := q.SelectWith(logical.ClauseGrouping | logical.ClauseOrderBy | logical.ClauseDistinct | logical.ClauseLimit)
	if b == nil || len(b.From.Items) == 0 {
		return s
	}
	c, ok := j.correlate(q, b)
	switch {
	case !ok || !j.canJoin(&c):
	case q.Only(logical.ClauseOrderBy):
		return j.singleRow(s, b, &c)
	case q.Only(logical.ClauseOrderBy|logical.ClauseLimit) && isOne(q.Limit):
		return j.first(s, b, &c)
	case q.Only(logical.ClauseGrouping|logical.ClauseOrderBy|logical.ClauseDistinct) && b.Grouped && len(b.GroupBy) == 0:
		if results := j.aggregated(b, &c, b.Targets[0].Expr); results != nil {
			return results[0]
		}
	}
	return s
}

func isOne(e plan.Expr) bool {
	n, ok := constantLimit(e)
	return ok && n == 1
}

// constantLimit returns the value of a LIMIT that is an integer constant.
func constantLimit(e plan.Expr) (int64, bool) {
	if c, ok := e.(*plan.Cast); ok {
		e = c.Arg
	}
	return plan.ConstInt(e)
}

// aggregated decorrelates (SELECT f(sum(x), …) …). The aggregates are joined, and f stays in
// the outer query. It returns the replacements for results, which are expressions over the aggregates
// of b, or nil if the rule does not apply.
func (j *subJoins) aggregated(b *logical.SelectBody, c *correlation, results ...plan.Expr) []plan.Expr {
	aggs := b.Aggregates()
	outputs := make([]plan.Expr, len(aggs))
	empty := make([]column.Value, len(aggs))
	for i, a := range aggs {
		v, err := emptyResult(a.Call.Spec)
		if err != nil || !c.inside.Covers(a) || logical.HasSubquery(a) || aggregateCanFail(a) {
			return nil
		}
		plan.Charge(j.ctx, fn.ValueBytes(v)) // an empty sketch can have a megabyte
		outputs[i], empty[i] = a, v
	}
	if slices.ContainsFunc(results, func(e plan.Expr) bool { return outsideAggs(e, computedInPlace) }) {
		return nil
	}
	rel, first := j.derive(c, outputs)
	var index logical.ExprIndex
	joined := func(x plan.Expr) plan.Expr {
		if _, isAgg := x.(*logical.AggExpr); !isAgg {
			return x
		}
		i := index.Find(outputs, x)
		return orEmpty(rel.Ref(first+i, -1), empty[i])
	}
	results, _ = plan.RewriteList(results, func(e plan.Expr) plan.Expr { return plan.Rewrite(e, joined) })
	return results
}

// outsideAggs reports whether f is true for a node of e that is not inside an aggregate.
func outsideAggs(e plan.Expr, f func(plan.Expr) bool) bool {
	found := false
	plan.Walk(e, func(x plan.Expr) bool {
		_, isAgg := x.(*logical.AggExpr)
		found = found || !isAgg && f(x)
		return !isAgg
	})
	return found
}

// emptyResult returns the result of an aggregate over no rows.
func emptyResult(s *agg.Spec) (column.Value, error) {
	acc := s.New()
	acc.Grow(1)
	out := column.New(s.ResultType(), 1)
	if err := acc.Final(0, 1, out); err != nil {
		return column.Value{}, err
	}
	return out.Value(0), nil
}

// orEmpty returns COALESCE(v, empty), where empty is the aggregate's result over no rows. Without
// it, a decorrelated count(*) would yield NULL instead of 0 when no group matches (the "COUNT
// bug"). COALESCE is safe because an aggregate with a non-NULL empty result never returns NULL for
// a real group.
func orEmpty(v plan.Expr, empty column.Value) plan.Expr {
	if empty.Null {
		return v
	}
	return logical.CoalesceOf([]plan.Expr{v, &plan.Const{Value: empty}}, v.Type())
}

// singleRow decorrelates (SELECT x …). It joins one value and the row count per key, and fails at
// run time if a used key has several rows.
func (j *subJoins) singleRow(s *logical.SubqueryExpr, b *logical.SelectBody, c *correlation) plan.Expr {
	x := b.Targets[0].Expr
	if !c.inside.Covers(x) || plan.Contains(x, computedInPlace) {
		return s
	}
	rows, err := countRows(j.dialect)
	if err != nil {
		return s
	}
	value, err := aggregateOf("any_value", x, -1, j.dialect)
	if err != nil || value.Type() != x.Type() {
		return s
	}
	rel, first := j.derive(c, []plan.Expr{rows, value})
	args := []plan.Expr{rel.Ref(first, -1), rel.Ref(first+1, -1)}
	return &plan.Call{Fn: plan.SingleValueFunc(x.Type()), Args: args, Typ: x.Type()}
}

func countRows(d fn.Dialect) (plan.Expr, error) {
	spec, _, err := agg.Resolve("count", nil, false, d)
	if err != nil {
		return nil, err
	}
	return &logical.AggExpr{Call: plan.AggCall{Spec: spec}, Typ: spec.ResultType(), Loc: -1}, nil
}

// first decorrelates (SELECT x … ORDER BY y LIMIT 1), using DISTINCT ON the keys.
func (j *subJoins) first(s *logical.SubqueryExpr, b *logical.SelectBody, c *correlation) plan.Expr {
	x := b.Targets[0].Expr
	if !c.inside.Covers(x) || plan.Contains(x, computedInPlace) {
		return s
	}
	for _, k := range b.Order {
		if !c.inside.Covers(k.Expr) || plan.Contains(k.Expr, computedInPlace) {
			return s
		}
	}
	safe, errs := j.deferErrors(c)
	d := &logical.SelectBody{From: &logical.FromGroup{Items: safe.items, Where: safe.own}}
	q := &logical.Query{Body: d}
	output := func(col logical.OutputColumn, e plan.Expr) {
		d.Targets, q.Cols = append(d.Targets, logical.Target{Name: col.Name, Expr: e}), append(q.Cols, col)
	}
	for _, k := range safe.keys {
		d.DistinctOn = append(d.DistinctOn, k.in)
		d.Order = append(d.Order, plan.SortKey{Expr: k.in})
		output(logical.OutputColumn{Name: logical.ExprName(k.in), Typ: k.in.Type()}, k.in)
	}
	order := slices.Clone(b.Order)
	for i := range order {
		order[i].Expr = errs.catch(order[i].Expr)
	}
	if len(errs) > 0 {
		// A row whose predicate or sort key fails makes the subquery fail, so it must come first.
		d.Order = append(d.Order, plan.SortKey{Expr: errs.first()})
	}
	d.Order = append(d.Order, order...)
	if output(s.Query.Cols[0], errs.catch(x)); len(errs) > 0 {
		output(logical.OutputColumn{Name: "error", Typ: schema.Text}, errs.first())
	}
	rel := logical.NewQueryRelation("subquery", q)
	join := subJoin{rel: rel}
	for i, k := range safe.keys {
		join.on = append(join.on, k.with(rel.Ref(i, -1)))
	}
	j.joins = append(j.joins, join)
	if len(errs) > 0 {
		j.failures = append(j.failures, rel.Ref(len(safe.keys)+1, -1))
	}
	return rel.Ref(len(safe.keys), -1)
}

// array decorrelates ARRAY(SELECT x … ORDER BY y) into a join with array_agg(x ORDER BY y) per key.
func (j *subJoins) array(s *logical.SubqueryExpr) plan.Expr {
	b := logical.PlainBody(s.Query)
	if b == nil || b.Distinct {
		return s
	}
	c, ok := j.correlate(s.Query, b)
	x := b.Targets[0].Expr
	if !ok || !j.canJoin(&c) || !c.inside.Covers(x) || norm.CanFail(x) && !norm.CanCatch(x) {
		return s
	}
	for _, k := range b.Order {
		if !c.inside.Covers(k.Expr) || plan.Contains(k.Expr, computedInPlace) {
			return s
		}
	}
	list, err := aggregateOf("array_agg", x, -1, j.dialect)
	if err != nil || list.Type() != s.Typ || x.Type().List {
		return s
	}
	list.(*logical.AggExpr).Call.OrderBy = b.Order
	rel, first := j.derive(&c, []plan.Expr{list})
	return orEmpty(rel.Ref(first, -1), column.Value{Type: s.Typ, List: column.New(s.Typ.Elem(), 0)})
}
