package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// condition decorrelates the subqueries of a WHERE conjunct. A top-level EXISTS or IN is only
// prepared to become a semi join.
func (j *subJoins) condition(c plan.Expr) plan.Expr {
	e := c
	if n, ok := c.(*plan.Not); ok {
		e = n.Arg
	}
	s, ok := e.(*logical.SubqueryExpr)
	if !ok || !(&logical.SemiJoinSpec{Kind: plan.JoinSemi}).Accepts(s) {
		return j.expr(c)
	}
	j.wrapSubquery(s)
	if s.Kind == plan.SubqueryExists && j.rules.Enabled(optrule.DecorrelateExists) && !logical.IsVolatile(s.Query) {
		j.groupExists(s)
	}
	if _, ok := logical.MatchSemiJoin(c, j.local, j.rules); ok {
		return c
	}
	return j.expr(c)
}

// wrapSubquery moves the query of EXISTS or IN into a derived table, which leaves a
// select-project-join query. If the query aggregates, its correlation keys are added to the group
// key.
func (j *subJoins) wrapSubquery(s *logical.SubqueryExpr) {
	if !j.rules.Enabled(optrule.WrapSubquery) || logical.PlainBody(s.Query) != nil || !readsStored(s.Query) {
		return
	}
	if logical.DefinedIn(s.Query).CoversQuery(s.Query) {
		if s.Kind != plan.SubqueryExists {
			inner := *s.Query
			*s.Query = *filterOf(logical.NewQueryRelation("", &inner), nil)
		}
		return
	}
	q := s.Query
	b := q.SelectWith(logical.ClauseGrouping | logical.ClauseHaving | logical.ClauseOrderBy)
	if b == nil || len(b.GroupBy) == 0 || logical.IsVolatile(q) || len(q.VisibleCols()) < len(q.Cols) {
		return
	}
	c, ok := j.correlate(q, b)
	if !ok || !j.canJoin(&c) || b.Having != nil && !c.inside.Covers(b.Having) {
		return
	}
	if c.canFail() || norm.CanFail(b.Having) || slices.ContainsFunc(b.GroupBy, norm.CanFail) || slices.ContainsFunc(b.Aggregates(), aggregateCanFail) {
		return
	}
	for _, t := range b.Targets {
		if !c.inside.Covers(t.Expr) || norm.CanFail(t.Expr) {
			return
		}
	}
	grouped := *b
	grouped.From = &logical.FromGroup{Items: c.items, Where: c.own}
	grouped.Order = nil
	inner := &logical.Query{Body: &grouped, Cols: q.Cols[:len(q.Cols):len(q.Cols)]}
	first := len(q.Cols)
	for _, k := range c.keys {
		grouped.GroupBy = append(grouped.GroupBy[:len(grouped.GroupBy):len(grouped.GroupBy)], k.in)
		grouped.Targets = append(grouped.Targets[:len(grouped.Targets):len(grouped.Targets)], logical.Target{Name: logical.ExprName(k.in), Expr: k.in})
		inner.Cols = append(inner.Cols, logical.OutputColumn{Name: logical.ExprName(k.in), Typ: k.in.Type()})
	}
	rel := logical.NewQueryRelation("", inner)
	var where []plan.Expr
	for i, k := range c.keys {
		where = append(where, k.with(rel.Ref(first+i, -1)))
	}
	*s.Query = *filterOf(rel, where)
}

// filterOf builds a query that selects the first column of rel, filtered by the predicates in
// where.
func filterOf(rel *logical.Relation, where []plan.Expr) *logical.Query {
	c := rel.Cols[0]
	return &logical.Query{
		Body: &logical.SelectBody{
			From:    &logical.FromGroup{Items: []logical.FromItem{&logical.RelItem{Rel: rel}}, Where: where},
			Targets: []logical.Target{{Name: c.Name, Expr: rel.Ref(0, -1)}},
		},
		Cols: []logical.OutputColumn{{Name: c.Name, Typ: c.Typ}},
	}
}

// groupExists rewrites EXISTS (SELECT … WHERE k = outer.k AND x <> outer.x), or another
// inequality. Such a row exists exactly if min(x) or max(x) of the key qualifies, so each outer row
// needs only one match.
func (j *subJoins) groupExists(s *logical.SubqueryExpr) {
	b := logical.PlainBody(s.Query)
	if b == nil || !readsStored(s.Query) {
		return
	}
	c, ok := j.correlate(s.Query, b)
	if !ok || len(c.keys) == 0 || len(c.residual) != 1 || c.canFail() {
		return
	}
	e, ok := c.extremes(c.residual[0], j.dialect)
	if !ok {
		return
	}
	rel, on, first := c.grouped(e.aggs)
	*s.Query = *filterOf(rel, append(on, e.condition(rel, first)))
}

// extremes evaluates "any value of the group op outer value" from the group's minimum, maximum, or
// both.
type extremes struct {
	cmp  *plan.Call
	in   int // index in cmp.Args of the operand that comes from the subquery
	aggs []plan.Expr
}

func (c *correlation) extremes(e plan.Expr, d fn.Dialect) (x extremes, ok bool) {
	cmp, isCall := e.(*plan.Call)
	if !isCall || len(cmp.Args) != 2 || !plan.Hashable(cmp.Args[0].Type(), cmp.Args[1].Type()) {
		return x, false
	}
	in, _, ok := c.sides(cmp)
	if !ok {
		return x, false
	}
	x.cmp = cmp
	name := cmp.Fn.Name
	if in == cmp.Args[1] {
		x.in, name = 1, plan.CommutedOperators[name]
	}
	var names []string
	switch name {
	case "<", "<=":
		names = []string{"min"}
	case ">", ">=":
		names = []string{"max"}
	case "<>":
		names = []string{"min", "max"}
	}
	for _, n := range names {
		a, err := aggregateOf(n, in, -1, d)
		if err != nil || a.Type() != in.Type() {
			return x, false
		}
		x.aggs = append(x.aggs, a)
	}
	return x, len(names) > 0
}

// condition returns the correlated comparison with its inner operand replaced by the results of
// x.aggs. Those results are columns of rel, starting at first.
func (x *extremes) condition(rel *logical.Relation, first int) plan.Expr {
	var parts []plan.Expr
	for i := range x.aggs {
		args := []plan.Expr{x.cmp.Args[0], x.cmp.Args[1]}
		args[x.in] = rel.Ref(first+i, -1)
		parts = append(parts, &plan.Call{Fn: x.cmp.Fn, Args: args, Typ: x.cmp.Typ})
	}
	return plan.FoldLogic(parts, true)
}

// overAllRows returns the replacement for an EXISTS that has no correlated equality. It compares the
// outer value with the minimum or maximum of all the subquery's rows, computed by uncorrelated
// scalar subqueries.
func (x *extremes) overAllRows(c *correlation) plan.Expr {
	var parts []plan.Expr
	for _, a := range x.aggs {
		b := &logical.SelectBody{
			From:    &logical.FromGroup{Items: c.items, Where: c.own},
			Grouped: true,
			Targets: []logical.Target{{Name: logical.ExprName(a), Expr: a}},
		}
		q := &logical.Query{Body: b, Cols: []logical.OutputColumn{{Name: logical.ExprName(a), Typ: a.Type()}}}
		args := []plan.Expr{x.cmp.Args[0], x.cmp.Args[1]}
		args[x.in] = &logical.SubqueryExpr{Kind: plan.SubqueryScalar, Query: q, Typ: a.Type()}
		parts = append(parts, &plan.Call{Fn: x.cmp.Fn, Args: args, Typ: x.cmp.Typ})
	}
	return plan.TrueOrFalse(plan.FoldLogic(parts, true))
}

// exists decorrelates an EXISTS that is nested in an expression, as a left join with the subquery's
// distinct keys.
func (j *subJoins) exists(s *logical.SubqueryExpr) plan.Expr {
	j.wrapSubquery(s)
	b := logical.PlainBody(s.Query)
	if b == nil {
		return s
	}
	c, ok := j.correlate(s.Query, b)
	switch {
	case !ok, len(c.residual) > 0 && c.canFail():
		// The residual predicate decides which rows of a key count, so one error per key is too coarse.
		return s
	case len(c.residual) == 1:
		x, ok := c.extremes(c.residual[0], j.dialect)
		if ok && len(c.keys) == 0 {
			return x.overAllRows(&c)
		}
		if c.residual = nil; !ok || !j.canJoin(&c) {
			return s
		}
		rel, first := j.derive(&c, x.aggs)
		return plan.TrueOrFalse(x.condition(rel, first))
	case !j.canJoin(&c):
		return s
	}
	rel, _ := j.derive(&c, nil)
	return &plan.IsNull{Arg: rel.Ref(0, -1), Negated: true}
}

// quantified decorrelates x op ANY (SELECT y … WHERE k = outer.k). ALL becomes NOT ANY with the
// negated operator.
func (j *subJoins) quantified(s *logical.SubqueryExpr) plan.Expr {
	if logical.DefinedIn(s.Query).CoversQuery(s.Query) {
		// An uncorrelated subquery runs only once, so it needs no rewrite.
		return s
	}
	j.wrapSubquery(s)
	b := logical.PlainBody(s.Query)
	if b == nil || plan.Contains(s.Arg, computedInPlace) {
		return s
	}
	c, ok := j.correlate(s.Query, b)
	if !ok || !j.canJoin(&c) {
		return s
	}
	y := b.Targets[0].Expr
	name := s.Op.Fn.Name
	if s.Kind == plan.SubqueryAll {
		name = plan.NegatedOperators[name]
	}
	op, err := plan.ResolveExact(name, []schema.Type{s.Arg.Type(), y.Type()}, j.dialect)
	if err != nil || !c.inside.Covers(y) || !hasColumns(y) || norm.CanFail(y) && !norm.CanCatch(y) || !c.inside.UnusedBy(s.Arg) {
		return s
	}
	cmp := &plan.Call{Fn: op, Args: []plan.Expr{s.Arg, y}, Typ: schema.Bool}
	counts, err := countsOf(y, j.dialect)
	if err != nil {
		return s
	}
	less, err := plan.ResolveExact("<", []schema.Type{schema.Int64, schema.Int64}, j.dialect)
	if err != nil {
		return s
	}
	var found plan.Expr
	var rel *logical.Relation
	var first int
	if name == "=" {
		k, ok := c.key(cmp)
		if !ok {
			return s
		}
		same := c
		same.keys = append(same.keys[:len(same.keys):len(same.keys)], k)
		match, _ := j.derive(&same, nil)
		found = &plan.IsNull{Arg: match.Ref(0, -1), Negated: true}
		rel, first = j.derive(&c, counts)
	} else {
		x, ok := c.extremes(cmp, j.dialect)
		if !ok {
			return s
		}
		rel, first = j.derive(&c, append(counts, x.aggs...))
		found = x.condition(rel, first+len(counts))
	}
	hasNull := &plan.Call{Fn: less, Args: []plan.Expr{rel.Ref(first+1, -1), rel.Ref(first, -1)}, Typ: schema.Bool}
	some := anyOf(found, s.Arg, rel.Ref(first, -1), hasNull)
	if s.Kind == plan.SubqueryAll {
		return &plan.Not{Arg: some}
	}
	return some
}

// countsOf returns the aggregates count(*) and count(y).
func countsOf(y plan.Expr, d fn.Dialect) ([]plan.Expr, error) {
	rows, err := countRows(d)
	if err != nil {
		return nil, err
	}
	values, err := aggregateOf("count", y, -1, d)
	return []plan.Expr{rows, values}, err
}

// anyOf builds the TRUE, FALSE or NULL result of a decorrelated x op ANY (subquery). The other
// arguments describe the subquery's result for the current outer row: found is true if a value
// satisfies the comparison, rows is NULL if the result is empty, and hasNull is true if the result
// contains NULL.
func anyOf(found, x, rows, hasNull plan.Expr) plan.Expr {
	unknown := &plan.Const{Value: column.NullValue(schema.Bool)}
	return &plan.Case{Typ: schema.Bool, Else: plan.BoolConst(false), Whens: []plan.When{
		{Cond: found, Then: plan.BoolConst(true)},
		{Cond: &plan.IsNull{Arg: rows}, Then: plan.BoolConst(false)},
		{Cond: &plan.IsNull{Arg: x}, Then: unknown},
		{Cond: hasNull, Then: unknown},
	}}
}
