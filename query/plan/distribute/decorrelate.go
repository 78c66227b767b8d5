package distribute

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// decorrelate returns placements of a lateral join on the servers, although its right side scans tables. That side
// runs once, for all distinct values of the outer columns that it reads (Neumann and Kemper, "Unnesting Arbitrary
// Queries", 2015):
//
//	SELECT … FROM o, LATERAL (SELECT g, count(*) FROM i WHERE i.t < o.t GROUP BY g) s
//	SELECT … FROM o JOIN (SELECT g, count(*), d.t FROM i JOIN (SELECT DISTINCT t FROM o) d ON i.t < d.t GROUP BY g, d.t) s
//		ON s.t IS NOT DISTINCT FROM o.t
//
// The cost decides between this and a scan for each outer row. Package rewrite has already replaced the lateral
// joins that need no distinct values, because they have only equalities.
func (d *distributor) decorrelate(n *plan.Join) []*placement {
	left := d.onServers(n.Left)
	// Servers would resolve the comparison of row numbers in Pinot's dialect.
	if len(left) == 0 || !d.mayJoinSubqueries(n.Left) || d.opt.Dialect != fn.Postgres || !isInnerOrLeft(n) || !canDecorrelate(n.Right) {
		return nil
	}
	if d.decorrelations == 0 {
		defer func() { d.decorrelations = 0 }()
	}
	if d.decorrelations++; d.decorrelations > maxDecorrelations {
		return nil
	}
	u := decorrelator{d: d, columns: outerColumns(n.Right)}
	keys := exactKeys(pick(plan.ColumnRefs(n.Left), u.columns))
	if len(keys) == 0 {
		return nil
	}
	outer, outerCost := d.asCTE("outer rows", left[0])
	distinct := d.onServers(&plan.Distinct{Input: project(mayMatch(outer, n.Residual), keys)})
	if len(distinct) == 0 {
		return nil
	}
	values, valuesCost := d.asCTE("outer values", distinct[0])
	u.values = values
	right := u.node(n.Right)
	if right == nil {
		return nil
	}
	join := newJoin(n.Kind, outer, right)
	join.LeftKeys = slices.Concat(n.LeftKeys, nullSafe(keys))
	join.RightKeys, join.Residual = slices.Concat(n.RightKeys, nullSafe(u.valuesIn(right))), n.Residual
	return withCost(d.onServers(&plan.Project{Input: join, Exprs: plan.ColumnRefs(n), Out: n.Out}), outerCost+valuesCost)
}

// maxDecorrelations limits the search within one subquery. Each alternative for an operator plans its nested subqueries
// again, so the attempts would grow exponentially with their depth.
const maxDecorrelations = 128

// mayMatch returns the rows of outer that can satisfy the condition cond of a join, which may be nil.
func mayMatch(outer plan.Node, cond plan.Expr) plan.Node {
	readsRight := func(e plan.Expr) bool { c, ok := e.(*plan.ColRef); return ok && c.Index >= len(outer.Columns()) }
	early := slices.DeleteFunc(slices.Clone(plan.Conjuncts(cond)), func(c plan.Expr) bool { return plan.CanFail(c) || plan.Contains(c, readsRight) })
	if len(early) == 0 {
		return outer
	}
	return &plan.Filter{Input: outer, Cond: plan.Conjoin(early)}
}

func isInnerOrLeft(n *plan.Join) bool {
	return n.Kind == plan.JoinInner || n.Kind == plan.JoinCross || n.Kind == plan.JoinLeft
}

// canDecorrelate reports whether the expressions of n return the same for equal outer rows, and whether its
// correlated subqueries can be decorrelated in their turn, once n has been.
func canDecorrelate(n plan.Node) bool {
	mayNest := false
	switch n := n.(type) {
	case *plan.Filter, *plan.Project, *plan.Aggregate:
		mayNest = true
	case *plan.Materialize:
		return false
	case *plan.CTEScan:
		return !n.CTE.Correlated
	case *plan.Join:
		if n.Lateral && !canNest(n.Right) {
			return false
		}
	}
	prevents := func(e plan.Expr) bool { return plan.IsSimilarity(e) || variesByRow(e) && (!mayNest || !isNestable(e)) }
	return !hasExpr(n, prevents) && !slices.ContainsFunc(n.Inputs(), func(in plan.Node) bool { return !canDecorrelate(in) })
}

// isNestable reports whether e is a subquery that may be part of a decorrelated plan.
func isNestable(e plan.Expr) bool {
	q, ok := e.(*plan.Subquery)
	return ok && !q.PerCall && canNest(q.Plan) && canDecorrelate(q.Plan)
}

// canNest reports whether n raises no new error after a referenceMap has dropped its hints.
func canNest(n plan.Node) bool { return !slices.ContainsFunc(plan.Operators(n), skipsFallibleOutput) }

// variesByRow reports whether the node e is a volatile call or a correlated subquery.
func variesByRow(e plan.Expr) bool {
	return plan.IsVolatileCall(e) || isSubquery(e) && !e.(*plan.Subquery).RunsOnce()
}

// mayJoinSubqueries reports whether access control allows joins to replace the scans for each row of outer.
func (d *distributor) mayJoinSubqueries(outer plan.Node) bool {
	return !d.opt.HidesAboveScans && d.trustsEstimateOf(outer)
}

// trustsEstimateOf reports whether the estimated size of outer may justify reading the whole input of a subquery. Under a policy,
// statistics have no bounds, so a range that selects a few outer rows would be mistaken for a large part of its table.
func (d *distributor) trustsEstimateOf(outer plan.Node) bool {
	return !d.opt.HasHiddenData || d.opt.Always || !isSelectedByRange(outer)
}

// isSelectedByRange reports whether an inequality in the filter of a scan can reduce the rows of n. It does not search CTEs.
func isSelectedByRange(n plan.Node) bool {
	filters := func(kind plan.JoinKind, right plan.Node) bool {
		return kind != plan.JoinLeft && kind != plan.JoinAnti && isSelectedByRange(right)
	}
	switch n := n.(type) {
	case *plan.Leaf:
		return plan.Contains(n.Filter, func(e plan.Expr) bool { _, ok := plan.AsInequality(e); return ok }) ||
			slices.ContainsFunc(n.Joins, func(j plan.LeafJoin) bool { return filters(j.Kind, j.Build) })
	case *plan.Join:
		return isSelectedByRange(n.Left) || filters(n.Kind, n.Right)
	}
	return slices.ContainsFunc(n.Inputs(), isSelectedByRange)
}

// exactKeys returns keys for nullSafe that are equal only if no expression can tell the values of columns apart, or nil if
// there are none. They are the columns, followed by the text of those whose equal values can differ, like 0 and -0, or 1.5 and 1.50.
func exactKeys(columns []plan.Expr) []plan.Expr {
	keys := slices.Clip(columns)
	for _, c := range columns {
		switch t := c.Type(); {
		case plan.Hashable(t, t) && kernel.EqualImpliesIdentical(t):
		case t.IsNumeric() || hasExactText(t):
			keys = append(keys, cast(c, schema.Text))
		default:
			return nil
		}
	}
	return keys
}

// hasExactText reports whether different values of t have different texts, whatever the session's settings are.
func hasExactText(t schema.Type) bool {
	return slices.Contains([]schema.TypeID{
		schema.TypeBool, schema.TypeInt16, schema.TypeInt32, schema.TypeInt64, schema.TypeNumeric,
		schema.TypeText, schema.TypeVarchar, schema.TypeUUID, schema.TypeDate, schema.TypeInterval, schema.TypeJSONB,
	}, t.ID)
}

// nullSafe returns join keys under which NULL matches NULL, for a result of exactKeys.
func nullSafe(keys []plan.Expr) (out []plan.Expr) {
	for _, k := range keys {
		if !plan.Hashable(k.Type(), k.Type()) {
			continue // its text is a key
		}
		zero := column.Value{Type: k.Type()}
		if k.Type() == schema.UUID {
			zero.B = make([]byte, 16)
		}
		out = append(out, plan.OrElse(k, &plan.Const{Value: zero}), &plan.IsNull{Arg: k})
	}
	return out
}

// decorrelator rewrites the operators of a lateral subquery.
type decorrelator struct {
	d       *distributor
	columns []int     // the outer columns that the subquery reads
	values  plan.Node // the distinct values of their exactKeys
}

// node returns an uncorrelated plan with the rows of n for each row of u.values, whose columns follow those of n. It
// returns nil if there is none, or if it could raise an error that n does not.
func (u *decorrelator) node(n plan.Node) plan.Node {
	if !plan.IsCorrelated(n) {
		return u.joinValues(n, nil)
	}
	switch n := n.(type) {
	case *plan.Leaf, *plan.MergeAgg:
		if split := splitLeaf(n); split != nil {
			return u.node(split)
		}
		return nil
	case *plan.Sort:
		if in := u.node(n.Input); in != nil && n.Limit < 0 {
			return u.sort(in, n.Keys)
		}
		return nil
	case *plan.Aggregate:
		if running := u.runningAggregate(n); running != nil {
			return running
		}
	case *plan.Join:
		return u.join(n)
	case *plan.Filter:
		if !plan.IsCorrelated(n.Input) {
			return u.joinValues(n.Input, n.Cond)
		}
	case *plan.SetOp:
		return u.setOp(n)
	case *plan.Limit:
		return u.limit(n)
	case *plan.Distinct:
		if n.On != nil {
			return u.distinctOn(n)
		}
	case *plan.Project, *plan.Window:
	default:
		return nil
	}
	in := u.node(n.Inputs()[0])
	if in == nil {
		return nil
	}
	out := plan.CopyNode(n)
	plan.ReplaceExprs(out, func(e plan.Expr) plan.Expr { return u.bind(e, in) })
	switch out := out.(type) {
	case *plan.Filter:
		out.Input = in
	case *plan.Project:
		return project(in, slices.Concat(out.Exprs, u.valuesIn(in)))
	case *plan.Distinct:
		out.Input = in
	case *plan.Aggregate:
		return u.aggregate(out, in)
	case *plan.Window:
		return u.window(out, in)
	}
	return out
}

// valuesIn returns the columns of the outer values in a result of u.node.
func (u *decorrelator) valuesIn(n plan.Node) []plan.Expr {
	return plan.ColumnRefs(n)[len(n.Columns())-len(u.values.Columns()):]
}

// bind replaces the outer references of e with the last columns of in.
func (u *decorrelator) bind(e plan.Expr, in plan.Node) plan.Expr {
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		switch x := x.(type) {
		case *plan.OuterRef:
			return u.valuesIn(in)[slices.Index(u.columns, x.Index)]
		case *plan.Subquery:
			return u.toValues(in).expr(x, 0)
		}
		return x
	})
}

// toValues maps the columns of the outer row to the last columns of in.
func (u *decorrelator) toValues(in plan.Node) referenceMap {
	first := len(in.Columns()) - len(u.values.Columns())
	return func(r reference) reference {
		if r.depth == 0 {
			return r
		}
		return reference{0, first + slices.Index(u.columns, r.index)}
	}
}

// splitLeaf returns an equivalent of n, a leaf or its MergeAgg, in which the leaf does not read the outer row, or nil.
func splitLeaf(n plan.Node) plan.Node {
	l := leafOf(n)
	if l == nil {
		return nil
	}
	correlatedTime := false
	l.Temporal.EachExpr(func(e *plan.Expr) { correlatedTime = correlatedTime || readsOuterRow(*e) })
	if correlatedTime || l.Sample != nil {
		return nil
	}
	bare := *l
	kept, later := splitFilter(l)
	bare.Filter = plan.Conjoin(kept)
	bare.After = plan.Conjoin(append(later, plan.Conjuncts(l.After)...))
	for _, j := range l.Joins {
		if slices.ContainsFunc(j.Keys, plan.CanFail) || plan.CanFail(j.Residual) {
			return nil
		}
	}
	splitter := joinSplitter{only: &bare}
	if m, ok := n.(*plan.MergeAgg); ok {
		merge := *m
		merge.Input = &bare
		return splitter.node(&merge)
	}
	return splitter.node(&bare)
}

// splitFilter returns the conjuncts that stay in the filter of l, and those that must wait for the outer row, because
// they read it or can fail.
//
// INVARIANT: a conjunct that hides rows stays, and a guarded one is still evaluated only for visible rows. In a bound plan, the
// only conjuncts that are certainly the user's are those that read the outer row, and those that follow one in the guard.
func splitFilter(l *plan.Leaf) (kept, later []plan.Expr) {
	mayHide := l.HasPolicy && !plan.Contains(l.Filter, plan.IsHiding)
	for _, c := range plan.Conjuncts(l.Filter) {
		switch {
		case plan.IsGuard(c):
			var guarded []plan.Expr
			isUsers := false
			for _, arg := range c.(*plan.Call).Args {
				if readsOuterRow(arg) || isUsers && exprCanFail(arg) {
					later, isUsers = append(later, arg), true
				} else {
					guarded = append(guarded, arg)
				}
			}
			if len(guarded) > 0 {
				kept = append(kept, plan.Guarded(guarded))
			}
		case readsOuterRow(c) || !mayHide && exprCanFail(c):
			later = append(later, c)
		default:
			kept = append(kept, c)
		}
	}
	return kept, later
}

// joinValues joins the uncorrelated plan n with the outer values, on the correlated condition cond, which may be nil.
func (u *decorrelator) joinValues(n plan.Node, cond plan.Expr) plan.Node {
	if canFail(n, nil) || mayBeSorted(n) {
		return nil
	}
	join := newJoin(plan.JoinInner, n, u.values)
	conds := plan.Conjuncts(plan.FallibleLast(cond))
	for i, c := range conds {
		if plan.Contains(c, variesByRow) { // a nested subquery, which may guard the remaining conjuncts
			return &plan.Filter{Input: join, Cond: u.bind(plan.Conjoin(conds[i:]), join)}
		}
		if inner, outer := equalityWithOuterRow(c); inner != nil {
			join.LeftKeys, join.RightKeys = append(join.LeftKeys, inner), append(join.RightKeys, u.bind(outer, u.values))
		} else {
			join.Residual = plan.AddConjunct(join.Residual, u.bind(c, join))
		}
	}
	return join
}

// equalityWithOuterRow returns the operands of e if it can be a key of a join with the outer values.
func equalityWithOuterRow(e plan.Expr) (inner, outer plan.Expr) {
	if eq, ok := e.(*plan.Call); ok && eq.Fn.Name == "=" && !plan.CanFail(e) {
		return innerAndOuter(eq)
	}
	return nil, nil
}

// innerAndOuter returns the operands of the comparison c, if they are stored alike, and one of them reads only the
// outer row, which the other does not read.
func innerAndOuter(c *plan.Call) (inner, outer plan.Expr) {
	if len(c.Args) != 2 || !plan.SameOrder(c.Args[0].Type(), c.Args[1].Type()) {
		return nil, nil
	}
	for i := range 2 {
		if inner, outer = c.Args[i], c.Args[1-i]; !readsOuterRow(inner) && readsOuterRow(outer) && !plan.Contains(outer, isColumn) {
			return inner, outer
		}
	}
	return nil, nil
}

// join rewrites a join within the subquery. If both inputs have the outer values, these become keys too.
func (u *decorrelator) join(n *plan.Join) plan.Node {
	keys := slices.Concat(n.LeftKeys, n.RightKeys)
	if n.Kind == plan.JoinRight || n.Kind == plan.JoinFull || n.NullAware || n.Asof != nil ||
		slices.ContainsFunc(keys, readsOuterRow) || slices.ContainsFunc(keys, plan.CanFail) {
		return nil
	}
	if !n.Lateral && plan.IsCorrelated(n.Left) && !plan.CanFail(n.Residual) {
		n = liftRightFilter(n)
	}
	inRight := !n.Lateral && plan.IsCorrelated(n.Right)
	inLeft := plan.IsCorrelated(n.Left) || !inRight || n.Kind != plan.JoinInner && n.Kind != plan.JoinCross
	left, right := u.input(n.Left, inLeft), u.input(n.Right, inRight)
	if left != nil && n.Lateral {
		right = u.toValues(left).node(n.Right, 1)
	}
	if left == nil || right == nil {
		return nil
	}
	out := newJoin(n.Kind, left, right)
	out.Lateral = n.Lateral
	out.LeftKeys, _ = plan.RewriteList(n.LeftKeys, func(e plan.Expr) plan.Expr { return u.bind(e, left) })
	if out.RightKeys = n.RightKeys; inLeft && inRight {
		out.LeftKeys = slices.Concat(out.LeftKeys, nullSafe(u.valuesIn(left)))
		out.RightKeys = slices.Concat(n.RightKeys, nullSafe(u.valuesIn(right)))
	}
	// at maps the columns of the inputs of n to those of out. values ends with the outer values.
	both, values := newJoin(plan.JoinInner, left, right), left
	if !inLeft {
		values = both
	}
	at := slices.Concat(firstColumns(len(n.Left.Columns())), firstColumns(len(both.Out))[len(left.Columns()):])
	out.Residual = u.bind(plan.Renumber(n.Residual, at), values)
	return project(out, slices.Concat(pick(plan.ColumnRefs(both), at[:len(n.Out)]), u.valuesIn(values)))
}

// liftRightFilter moves a correlated filter from the right input of a semi or anti join into its condition. On its own, the
// filter would pair each right row with many outer values. It returns n if there is no such filter.
func liftRightFilter(n *plan.Join) *plan.Join {
	right, at := n.Right, firstColumns(len(n.Right.Columns()))
	if plan.IsPlainScan(right) && plan.IsCorrelated(right) {
		right = splitLeaf(right)
	}
	if p, ok := right.(*plan.Project); ok {
		right, at = p.Input, positions(p.Exprs, plan.ColumnRefs(p.Input))
	}
	f, ok := right.(*plan.Filter)
	if !ok || at == nil || n.Kind != plan.JoinSemi && n.Kind != plan.JoinAnti || !readsOuterRow(f.Cond) || plan.CanFail(f.Cond) {
		return n
	}
	out, width := newJoin(n.Kind, n.Left, f.Input), len(n.Left.Columns())
	inJoin, renumbered := firstColumns(width + len(f.Columns()))[width:], firstColumns(width)
	for _, i := range at {
		renumbered = append(renumbered, inJoin[i])
	}
	out.Residual = plan.Renumber(n.Residual, renumbered)
	for i, key := range n.RightKeys {
		out.LeftKeys, out.RightKeys = append(out.LeftKeys, n.LeftKeys[i]), append(out.RightKeys, plan.Renumber(key, at))
	}
	for _, c := range plan.Conjuncts(f.Cond) {
		if inner, outer := equalityWithOuterRow(c); inner != nil {
			out.LeftKeys, out.RightKeys = append(out.LeftKeys, outer), append(out.RightKeys, inner)
		} else {
			out.Residual = plan.AddConjunct(out.Residual, plan.Renumber(c, inJoin))
		}
	}
	return out
}

// input returns an input of a join, with or without the outer values, or nil.
func (u *decorrelator) input(n plan.Node, withValues bool) plan.Node {
	switch {
	case withValues:
		return u.node(n)
	case canFail(n, nil) || mayBeSorted(n):
		return nil
	}
	return n
}

// aggregate adds the outer values to the keys of a, whose expressions refer to in. a.Input is the original input.
func (u *decorrelator) aggregate(a *plan.Aggregate, in plan.Node) plan.Node {
	unsupported := func(c plan.AggCall) bool {
		return c.Params != nil || dependsOnOrder(c) && len(c.OrderBy) == 0 && mayBeOrdered(a.Input)
	}
	if a.Partial || slices.ContainsFunc(a.Aggs, unsupported) {
		return nil
	}
	keys, values, width, sets := len(a.GroupBy), u.valuesIn(in), len(a.Out), a.GroupingSets
	var emptySets []column.Value
	a.Input, a.GroupingSets = in, nil
	for i, set := range sets {
		if a.GroupingSets = append(a.GroupingSets, slices.Concat(set, firstColumns(keys + len(values))[keys:])); len(set) == 0 {
			emptySets = append(emptySets, column.IntValue(schema.Int32, int64(i)))
		}
	}
	a.Out = slices.Concat(a.Out[:keys], u.values.Columns(), a.Out[keys:])
	first := keys + len(values) // the column of the first aggregate
	groups, results := plan.Node(a), first
	if len(emptySets) > 0 {
		// The padding below also forms a group in each of the other sets, which counts only if it has real rows.
		a.Aggs, a.Out = slices.Insert(a.Aggs, 0, mustAggregate("count")), slices.Insert(a.Out, first, plan.OutCol{Name: "count", Type: schema.Int64})
		if results++; !a.NumberSets {
			a.NumberSets, a.Out = true, append(a.Out, plan.OutCol{Name: "grouping set", Type: schema.Int32})
		}
		groups = &plan.Filter{Input: a, Cond: &plan.Or{Args: []plan.Expr{hasRows(a, first), plan.NewIn(plan.ColumnRef(a, len(a.Out)-1), emptySets, false)}}}
	}
	if keys == 0 || len(emptySets) > 0 {
		// Each outer value needs a group, so it gets one more row, which the keys and the aggregates skip.
		rows := plan.ColumnRefs(in)
		var isRow plan.Expr
		a.Input, isRow = u.pad(in, rows, append(nullsLike(rows[:len(rows)-len(values)]), plan.ColumnRefs(u.values)...))
		for i, key := range a.GroupBy {
			a.GroupBy[i] = ifElse(isRow, key, nil)
		}
		for i, c := range a.Aggs {
			a.Aggs[i] = onlyIf(isRow, c)
		}
	}
	a.GroupBy = slices.Concat(a.GroupBy, values)
	u.d.est.LimitGroups(a.Input, positions(values, plan.ColumnRefs(in)), u.d.rows(u.values))
	refs := plan.ColumnRefs(a)
	return project(groups, slices.Concat(refs[:keys], refs[results:][:width-keys], refs[keys:first]))
}

// pad returns the expressions rows over in, followed by the expressions padding over u.values. isRow is one more
// column, which is false for the latter.
func (u *decorrelator) pad(in plan.Node, rows, padding []plan.Expr) (_ plan.Node, isRow plan.Expr) {
	left, right := project(in, append(rows, plan.BoolConst(true))), project(u.values, append(padding, plan.BoolConst(false)))
	return &plan.SetOp{Kind: plan.SetUnion, All: true, Left: left, Right: right, Out: left.Out}, plan.ColumnRef(left, len(rows))
}

func nullsLike(exprs []plan.Expr) (out []plan.Expr) {
	for _, e := range exprs {
		out = append(out, &plan.Const{Value: column.NullValue(e.Type())})
	}
	return out
}

// onlyIf returns c for the rows that satisfy cond. Its own filter sees no others.
func onlyIf(cond plan.Expr, c plan.AggCall) plan.AggCall {
	if c.Filter != nil {
		cond = ifElse(cond, c.Filter, plan.BoolConst(false))
	}
	c.Filter = cond
	return c
}

// window adds the outer values to the partition keys of w, whose expressions refer to in. w.Input is the original input.
func (u *decorrelator) window(w *plan.Window, in plan.Node) plan.Node {
	unsorted := slices.ContainsFunc(w.Calls, func(c plan.WindowCall) bool { return len(c.OrderBy) == 0 })
	if mayBeSorted(w.Input) || unsorted && mayBeOrdered(w.Input) || skipsFallibleOutput(w.Input) || slices.ContainsFunc(w.Calls, mayFailWithoutRows) {
		return nil
	}
	out, columns := newWindow(in), plan.ColumnRefs(w.Input)
	for _, c := range w.Calls {
		c.PartitionBy = slices.Concat(u.valuesIn(in), c.PartitionBy)
		columns = append(columns, addCall(out, c))
	}
	return project(out, append(columns, u.valuesIn(in)...))
}

// setOp rewrites a set operation. It compares the outer values like any other columns, so their rows stay apart.
func (u *decorrelator) setOp(n *plan.SetOp) plan.Node {
	out := *n
	out.Left, out.Right, out.Out = u.node(n.Left), u.node(n.Right), slices.Concat(n.Out, u.values.Columns())
	if out.Left == nil || out.Right == nil || canFail(n, nil) { // one input may make the other unnecessary
		return nil
	}
	return &out
}

// limit rewrites a constant LIMIT and OFFSET over a Sort, or over rows in no particular order.
func (u *decorrelator) limit(n *plan.Limit) plan.Node {
	count, _ := plan.ConstInt(n.Count)
	offset, _ := plan.ConstInt(n.Offset)
	if n.Count == nil {
		count = math.MaxInt64 - max(offset, 0)
	}
	// count is also 0 if it is not a constant. LIMIT 0 must not run its input.
	if count <= 0 || !canRunOnOneServer(n) || count > math.MaxInt64-offset {
		return nil
	}
	switch in := n.Input.(type) {
	case *plan.Sort:
		return u.rowRange(in.Input, nil, in.Keys, offset, count)
	case *plan.Project:
		if !hasExpr(in, plan.IsSetCall) {
			return u.node(&plan.Project{Input: &plan.Limit{Input: in.Input, Count: n.Count, Offset: n.Offset}, Exprs: in.Exprs, Out: in.Out})
		}
	}
	if mayBeOrdered(n.Input) || canFail(n.Input, nil) {
		return nil
	}
	return u.rowRange(n.Input, nil, nil, offset, count)
}

// distinctOn keeps the first row of each key, and then restores the order of each outer value's rows.
func (u *decorrelator) distinctOn(n *plan.Distinct) plan.Node {
	s, ok := n.Input.(*plan.Sort)
	if !ok || s.Limit >= 0 {
		return nil
	}
	first := u.rowRange(s.Input, n.On, s.Keys, 0, 1)
	if first == nil {
		return nil
	}
	return u.sort(first, s.Keys)
}

// sort orders the rows of each outer value in a result of u.node. They are then on one server, so a shuffle by the outer
// values keeps that order.
func (u *decorrelator) sort(in plan.Node, keys []plan.SortKey) plan.Node {
	sorted := numberRows(in, u.valuesIn(in), slices.Clone(keys))
	plan.ReplaceExprs(sorted, func(e plan.Expr) plan.Expr { return u.bind(e, in) })
	return project(sorted, plan.ColumnRefs(in))
}

// rowRange numbers the rows of n for each outer value and partition, and keeps count of them after the first offset.
func (u *decorrelator) rowRange(n plan.Node, partition []plan.Expr, order []plan.SortKey, offset, count int64) plan.Node {
	in := u.node(n)
	if in == nil || skipsFallibleOutput(n) {
		return nil
	}
	first := topNPerPartition(in, slices.Concat(u.valuesIn(in), partition), slices.Clone(order), offset+count)
	plan.ReplaceExprs(first.Input, func(e plan.Expr) plan.Expr { return u.bind(e, in) })
	if offset+count == math.MaxInt64 { // there is no LIMIT, so the window cannot drop rows early
		first.Input.(*plan.Window).Top = nil
	}
	if offset > 0 {
		first.Cond = plan.AddConjunct(first.Cond, mustCall(">", plan.ColumnRef(first, len(in.Columns())), bigint(offset)))
	}
	return project(first, plan.ColumnRefs(in))
}

// skipsFallibleOutput reports whether n is a scan with a top-N whose output can fail. It computes that output only for some rows.
func skipsFallibleOutput(n plan.Node) bool {
	l, ok := n.(*plan.Leaf)
	return ok && (l.Limit >= 0 || l.First != nil) && slices.ContainsFunc(l.Output, plan.CanFail)
}

func project(in plan.Node, exprs []plan.Expr) *plan.Project {
	p := &plan.Project{Input: in, Exprs: exprs}
	for _, e := range exprs {
		p.Out = append(p.Out, plan.OutCol{Name: nameOf(e), Type: e.Type()})
	}
	return p
}

// newJoin returns a join without a condition. A cross join becomes an inner join, so that it can get keys.
func newJoin(kind plan.JoinKind, left, right plan.Node) *plan.Join {
	j := &plan.Join{Kind: kind, Left: left, Right: right, Out: slices.Concat(left.Columns(), right.Columns())}
	switch kind {
	case plan.JoinCross:
		j.Kind = plan.JoinInner
	case plan.JoinSemi, plan.JoinAnti:
		j.Out = left.Columns()
	}
	return j
}
