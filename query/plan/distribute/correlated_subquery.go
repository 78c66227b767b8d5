package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// withLateralJoins returns the placements of n in which decorrelated lateral joins replace the subqueries that
// start scans for each row, or nil.
//
//	SELECT EXISTS (SELECT FROM i WHERE i.k = o.k AND i.t > o.t) FROM o
//	SELECT n > 0 FROM o, LATERAL (SELECT count(*) n FROM i WHERE i.k = o.k AND i.t > o.t) s
func (d *distributor) withLateralJoins(n plan.Node) []*placement {
	subqueries := d.scanningSubqueries(n)
	if len(subqueries) == 0 || len(subqueries) > maxLateralJoins {
		return nil
	}
	input, results := n.Inputs()[0], map[*plan.Subquery]plan.Expr{}
	for _, q := range subqueries {
		join := asLateralJoin(q, input, isAlwaysEvaluated(n, q))
		if join == nil {
			return nil
		}
		// Without its guards, the join would compute q for all rows, however few need it.
		if join.Residual = guardOf(n, q); plan.CanFail(join.Residual) || len(d.onServers(join)) == 0 {
			return nil
		}
		input, results[q] = join, cast(plan.ColumnRef(join, len(join.Out)-1), q.Typ)
	}
	// The rewritten operator no longer shows that the values depend on their rows, so it keeps the estimate of n.
	out := withCost(d.placements(replaceSubqueries(n, input, results)), 0)
	for _, p := range out {
		p.rows = d.rows(n)
	}
	return out
}

// withoutSubqueryInJoin returns the placements of a join whose condition has a correlated subquery that reads tables, or nil.
// The subquery moves to a filter, where it can be decorrelated:
//
//	l JOIN r ON c       =  l, r WHERE c
//	l LEFT JOIN r ON c  =  l LEFT JOIN LATERAL (SELECT * FROM r WHERE c)
//	l SEMI JOIN r ON c  =  l WHERE EXISTS (SELECT FROM r WHERE c), and likewise for ANTI JOIN
func (d *distributor) withoutSubqueryInJoin(n plan.Node) []*placement {
	j, ok := n.(*plan.Join)
	if !ok || j.Lateral || j.Mark || j.NullAware || j.Asof != nil || j.Residual == nil {
		return nil
	}
	filter := &plan.Filter{Input: j, Cond: j.Residual}
	if len(d.scanningSubqueries(filter)) == 0 || hasExpr(j, func(e plan.Expr) bool { return variesByRow(e) && !isNestable(e) }) {
		return nil
	}
	bare, width := *j, len(j.Left.Columns())
	if j.Kind == plan.JoinInner {
		conds := plan.Conjuncts(plan.FallibleLast(j.Residual))
		first := slices.IndexFunc(conds, func(c plan.Expr) bool { return plan.Contains(c, variesByRow) })
		bare.Residual = plan.Conjoin(conds[:first:first])
		return d.onServersOrGathered(&plan.Filter{Input: &bare, Cond: plan.Conjoin(conds[first:])})
	}
	bare.Residual = nil
	if bare.KeysToResidual(); len(bare.LeftKeys) > 0 || plan.CanFail(bare.Residual) || isVolatile(j.Right) {
		return nil
	}
	matches := &plan.Filter{Input: j.Right, Cond: referenceMap(func(r reference) reference {
		if r.index < width {
			return reference{1, r.index}
		}
		return reference{0, r.index - width}
	}).expr(plan.Conjoin(slices.Concat(plan.Conjuncts(bare.Residual), plan.Conjuncts(j.Residual))), 0)}
	exists := &plan.Subquery{Kind: plan.SubqueryExists, Plan: matches, Correlated: true, Typ: schema.Bool}
	switch j.Kind {
	case plan.JoinLeft:
		return d.onServersOrGathered(&plan.Join{Kind: j.Kind, Left: j.Left, Right: matches, Lateral: true, Out: j.Out})
	case plan.JoinSemi:
		return d.onServersOrGathered(&plan.Filter{Input: j.Left, Cond: exists})
	case plan.JoinAnti:
		return d.onServersOrGathered(&plan.Filter{Input: j.Left, Cond: &plan.Not{Arg: exists}})
	}
	return nil
}

// scanningSubqueries returns the subqueries of n that read tables for each row, if joins may replace them.
func (d *distributor) scanningSubqueries(n plan.Node) (out []*plan.Subquery) {
	switch n.(type) {
	case *plan.Filter, *plan.Project, *plan.Aggregate:
		eachSubquery(n, func(q *plan.Subquery) {
			if q.Correlated && startsScans(q.Plan) && !slices.Contains(out, q) && d.mayJoinSubqueries(n.Inputs()[0]) {
				out = append(out, q)
			}
		})
	}
	return out
}

// maxLateralJoins limits the subqueries of one operator that are decorrelated, because each needs many stages.
const maxLateralJoins = 4

// asLateralJoin returns a join that appends the value of q to each row of input, or nil if there is none. needed
// is true if the query evaluates q for every row.
func asLateralJoin(q *plan.Subquery, input plan.Node, needed bool) *plan.Join {
	// The join reads all rows of q for all outer rows, so it must not raise an error that the query avoids.
	if q.PerCall || !canDecorrelate(q.Plan) || (!needed || q.Kind != plan.SubqueryScalar && q.Kind != plan.SubqueryArray) && canFail(q.Plan, nil) {
		return nil
	}
	var value plan.Node
	switch q.Kind {
	case plan.SubqueryScalar:
		if len(q.Plan.Columns()) == 1 && hasAtMostOneRow(q.Plan) {
			value = q.Plan
		}
	case plan.SubqueryExists:
		counts := countRows(q.Plan, nil)
		value = project(counts, []plan.Expr{hasRows(counts, 0)})
	case plan.SubqueryAny, plan.SubqueryAll:
		value = quantify(q)
	case plan.SubqueryArray:
		value = collectArray(q)
	}
	if value == nil {
		return nil
	}
	join := newJoin(plan.JoinLeft, input, value)
	join.Lateral = true
	return join
}

// quantify returns a plan whose one row has the value of the ANY or ALL subquery q, or nil.
func quantify(q *plan.Subquery) plan.Node {
	compare := &plan.Call{Fn: q.Op, Args: []plan.Expr{deeper.expr(q.Arg, 0), plan.ColumnRef(q.Plan, 0)}, Typ: schema.Bool}
	if plan.CanFail(compare) {
		return nil
	}
	// One true comparison decides ANY, and one false comparison decides ALL.
	isAny, decides := q.Kind == plan.SubqueryAny, plan.Expr(compare)
	if !isAny {
		decides = &plan.Not{Arg: compare}
	}
	counts := countRows(q.Plan, decides, &plan.IsNull{Arg: compare})
	undecided := ifElse(hasRows(counts, 1), &plan.Const{Value: column.NullValue(schema.Bool)}, plan.BoolConst(!isAny))
	return project(counts, []plan.Expr{ifElse(hasRows(counts, 0), plan.BoolConst(isAny), undecided)})
}

// collectArray returns a plan whose one row has the value of the ARRAY subquery q, or nil.
func collectArray(q *plan.Subquery) plan.Node {
	rows, element := q.Plan, plan.Expr(plan.ColumnRef(q.Plan, 0))
	if p, ok := rows.(*plan.Project); ok && !hasExpr(p, plan.IsSetCall) { // it may drop the sort keys
		rows, element = p.Input, p.Exprs[0]
	}
	spec, _, err := agg.Resolve("array_agg", []schema.Type{element.Type()}, false, fn.Postgres)
	if err != nil || element.Type().List || spec.ResultType() != q.Typ {
		return nil
	}
	call := plan.AggCall{Spec: spec, Args: []plan.Expr{element}}
	if s, ok := rows.(*plan.Sort); ok && s.Limit < 0 {
		rows, call.OrderBy = s.Input, s.Keys
	} else if l, ok := rows.(*plan.Limit); ok {
		if s, ok := l.Input.(*plan.Sort); ok {
			call.OrderBy = s.Keys
		}
	}
	a := &plan.Aggregate{Input: rows, Aggs: []plan.AggCall{call}, Out: []plan.OutCol{{Name: "array", Type: q.Typ}}}
	return project(a, []plan.Expr{plan.OrElse(plan.ColumnRef(a, 0), &plan.Array{Typ: q.Typ})})
}

// countRows counts the rows of n that satisfy each of filters. A nil filter counts all rows.
func countRows(n plan.Node, filters ...plan.Expr) *plan.Aggregate {
	a := &plan.Aggregate{Input: n}
	for _, filter := range filters {
		count := mustAggregate("count")
		count.Filter = filter
		a.Aggs, a.Out = append(a.Aggs, count), append(a.Out, plan.OutCol{Name: "count", Type: schema.Int64})
	}
	return a
}

func hasRows(counts *plan.Aggregate, i int) plan.Expr {
	return mustCall(">", plan.ColumnRef(counts, i), bigint(0))
}

func hasAtMostOneRow(n plan.Node) bool {
	switch n := n.(type) {
	case *plan.Project:
		return !hasExpr(n, plan.IsSetCall) && hasAtMostOneRow(n.Input)
	case *plan.Limit:
		count, ok := plan.ConstInt(n.Count)
		return ok && count == 1
	}
	return hasOneRow(n)
}

// isAlwaysEvaluated reports whether the operator n evaluates its subquery q for every row, because no CASE, AND, OR or
// FILTER guards it.
func isAlwaysEvaluated(n plan.Node, q *plan.Subquery) (found bool) {
	if a, ok := n.(*plan.Aggregate); ok && slices.ContainsFunc(a.Aggs, func(c plan.AggCall) bool { return c.Filter != nil }) {
		return false
	}
	plan.EachExpr(n, func(e plan.Expr) {
		plan.Walk(e, func(x plan.Expr) bool {
			found = found || x == q
			switch x := x.(type) {
			case *plan.Call, *plan.Cast, *plan.Not:
				return true
			case *plan.Case:
				found = found || len(x.Whens) > 0 && x.Whens[0].Cond == q
			}
			return false
		})
	})
	return found
}

// guardOf returns a condition on the input of the operator n, or nil. n needs its subquery q only for the rows that satisfy
// it. The condition leaves out the guards that start scans themselves.
func guardOf(n plan.Node, q *plan.Subquery) plan.Expr {
	var common []plan.Expr // the guards of all occurrences of q
	seen := false
	visit := func(e plan.Expr, guards []plan.Expr) {
		switch {
		case e != q:
		case seen:
			common = slices.DeleteFunc(common, func(g plan.Expr) bool { return !slices.Contains(guards, g) })
		default:
			common, seen = slices.Clone(guards), true
		}
	}
	switch n := n.(type) {
	case *plan.Filter, *plan.Project:
		plan.EachExpr(n, func(e plan.Expr) { walkGuarded(e, nil, visit) })
	case *plan.Aggregate:
		withoutArgs := plan.CopyNode(n).(*plan.Aggregate)
		for i, c := range n.Aggs {
			for _, arg := range c.Args {
				walkGuarded(arg, plan.Conjuncts(c.Filter), visit)
			}
			withoutArgs.Aggs[i].Args = nil
		}
		plan.EachExpr(withoutArgs, func(e plan.Expr) { walkGuarded(e, nil, visit) })
	}
	scansPerRow := func(e plan.Expr) bool {
		s, ok := e.(*plan.Subquery)
		return ok && !s.RunsOnce() && readsRelations(s.Plan)
	}
	return plan.Conjoin(slices.DeleteFunc(common, func(g plan.Expr) bool { return plan.Contains(g, scansPerRow) }))
}

// walkGuarded calls f for each node of e, with the conditions under which CASE, AND and OR need its value. guards
// are those of e. f must not retain them.
func walkGuarded(e plan.Expr, guards []plan.Expr, f func(e plan.Expr, guards []plan.Expr)) {
	f(e, guards)
	orNull := func(cond, operand plan.Expr) plan.Expr {
		return &plan.Or{Args: []plan.Expr{cond, &plan.IsNull{Arg: operand}}}
	}
	switch e := e.(type) {
	case *plan.And:
		for _, arg := range e.Args {
			walkGuarded(arg, guards, f)
			guards = append(guards, orNull(arg, arg))
		}
	case *plan.Or:
		for _, arg := range e.Args {
			walkGuarded(arg, guards, f)
			guards = append(guards, orNull(&plan.Not{Arg: arg}, arg))
		}
	case *plan.Case:
		for _, w := range e.Whens {
			walkGuarded(w.Cond, guards, f)
			walkGuarded(w.Then, append(guards, w.Cond), f)
			guards = append(guards, orNull(&plan.Not{Arg: w.Cond}, w.Cond))
		}
		if e.Else != nil {
			walkGuarded(e.Else, guards, f)
		}
	default:
		plan.EachChild(e, func(child plan.Expr) { walkGuarded(child, guards, f) })
	}
}
