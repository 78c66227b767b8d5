package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// A subplan is a correlated subquery, or the right side of a lateral join. As it was planned, it starts its scans for each outer
// row, which only the broker can do. This file replaces these scans with searches of rows that have been read once:
//
//	Scan on i (i.k = o.k AND i.t < o.t)
//	Filter (i.k = o.k AND i.t < o.t) ← Materialize (key i.k, order i.t) ← Scan on i
//
// The subplan still runs for each row that needs it, so its errors and volatile functions need no special care.

// withMaterializedScans returns the placements of n in which its subplans start no scans, or nil.
func (d *distributor) withMaterializedScans(n plan.Node) []*placement {
	if isLeaf(n) || len(n.Inputs()) == 0 || !slices.ContainsFunc(subplansOf(n), startsScans) || !d.trustsEstimateOf(n.Inputs()[0]) {
		return nil
	}
	out := plan.CopyWithHints(n)
	replaceSubplans(out, func(sub plan.Node) plan.Node { return d.withoutScans(sub, nil) })
	if slices.ContainsFunc(subplansOf(out), startsScans) {
		return nil
	}
	return slices.Concat(d.placements(out), d.withReducedInput(out))
}

// subplansOf returns the subplans of the operator n.
func subplansOf(n plan.Node) []plan.Node {
	if j, ok := n.(*plan.Join); ok && j.Lateral {
		return append(plan.Subplans(n), j.Right)
	}
	return plan.Subplans(n)
}

// replaceSubplans replaces each subplan of the operator n with the result of f, in place.
func replaceSubplans(n plan.Node, f func(plan.Node) plan.Node) {
	plan.ReplaceSubplans(n, f)
	if j, ok := n.(*plan.Join); ok && j.Lateral {
		j.Right = f(j.Right)
	}
}

// replaceInputs is like replaceSubplans, for the inputs of n that are not subplans.
func replaceInputs(n plan.Node, f func(plan.Node) plan.Node) {
	if j, ok := n.(*plan.Join); ok && j.Lateral {
		j.Left = f(j.Left)
		return
	}
	_ = plan.EachInput(n, func(in *plan.Node) error { // the function returns no error
		*in = f(*in)
		return nil
	})
}

// anyOperator reports whether f is true for an operator that runs whenever the subplan n does.
func anyOperator(n plan.Node, f func(plan.Node) bool) bool {
	below := func(in plan.Node) bool { return anyOperator(in, f) }
	return f(n) || slices.ContainsFunc(plan.Subplans(n), below) || !isMaterialize(n) && slices.ContainsFunc(n.Inputs(), below)
}

func isMaterialize(n plan.Node) bool {
	_, ok := n.(*plan.Materialize)
	return ok
}

// startsScans reports whether each run of n reads a table or a CTE.
func startsScans(n plan.Node) bool {
	return anyOperator(n, func(n plan.Node) bool {
		switch n.(type) {
		case *plan.Leaf, *plan.CTEScan, *plan.VirtualScan:
			return true
		}
		return false
	})
}

// isVolatile reports whether n or one of its subqueries calls a volatile function.
func isVolatile(n plan.Node) bool {
	if scan, ok := n.(*plan.FunctionScan); ok && plan.IsVolatileCall(scan.Call) {
		return true
	}
	return slices.ContainsFunc(n.Inputs(), isVolatile) || hasExpr(n, func(e plan.Expr) bool {
		q, ok := e.(*plan.Subquery)
		return plan.IsVolatileCall(e) || ok && isVolatile(q.Plan)
	})
}

func isInvariant(n plan.Node) bool { return !plan.IsCorrelated(n) && !isVolatile(n) }

// withoutScans returns an equivalent of n, a part of a subplan, with a Materialize for each scan that allows one. The
// operators above n discard the rows that fail any of conds, so the result may omit these rows.
func (d *distributor) withoutScans(n plan.Node, conds []comparison) plan.Node {
	if !startsScans(n) {
		return n
	}
	if isInvariant(n) {
		if hasPartialStates(n) {
			return n
		}
		return d.materialize(n, conds, mayBeSorted(n))
	}
	if l := leafOf(n); l != nil {
		if split := separateScan(n, l); split != nil {
			return d.withoutScans(split, conds)
		}
		return n
	}
	out, below := plan.CopyWithHints(n), []comparison(nil)
	switch n := n.(type) {
	case *plan.Filter:
		below = slices.Concat(conds, comparisonsIn(n.Cond))
	case *plan.Project:
		below = comparisonsBelow(n, conds)
	case *plan.Join:
		if search := d.searchingJoin(n); search != nil {
			return search
		}
	}
	if hasExpr(n, plan.HasSideEffects) { // it must still see the same rows
		below = nil
	}
	replaceSubplans(out, func(sub plan.Node) plan.Node { return d.withoutScans(sub, nil) })
	replaceInputs(out, func(in plan.Node) plan.Node { return d.withoutScans(in, below) })
	return out
}

// hasPartialStates reports whether n returns the states of aggregates, which merging may modify.
func hasPartialStates(n plan.Node) bool {
	l, ok := n.(*plan.Leaf)
	return ok && l.Aggregate || isUnionAll(n) && slices.ContainsFunc(n.Inputs(), hasPartialStates)
}

// separateScan returns an equivalent of n, the leaf l or its MergeAgg, with fewer operations in the leaf. It returns
// nil if there is none, or if it could raise an error that n does not.
func separateScan(n plan.Node, l *plan.Leaf) plan.Node {
	if !plan.IsCorrelated(l) || hasExpr(l, plan.IsSimilarity) || l.First != nil && skipsFallibleOutput(l) {
		return nil
	}
	out := splitLeaf(n)
	joinVaries := func(j plan.LeafJoin) bool {
		return plan.IsCorrelated(j.Build) || readsOuterRow(j.Residual) || slices.ContainsFunc(j.Keys, readsOuterRow)
	}
	if kept, _ := splitFilter(l); slices.ContainsFunc(kept, exprCanFail) && readsOuterRow(l.Filter) {
		return nil
	}
	if len(l.Joins) > 0 && (out == nil || slices.ContainsFunc(l.Joins, joinVaries)) {
		out = (&joinSplitter{only: l}).node(n) // each table gets its own Materialize
	}
	if p, ok := out.(*plan.Project); ok && skipsFallibleOutput(l) {
		if len(l.OrderBy) > 0 {
			return nil
		}
		p.Input = &plan.Limit{Input: p.Input, Count: bigint(l.Limit)}
	}
	return out
}

// comparison is the condition "key op value". key reads the current row, and value reads outer rows. op is = or an inequality.
type comparison struct {
	key, value plan.Expr
	op         string
}

// comparisonsIn returns the conjuncts of cond that have the form of a comparison.
func comparisonsIn(cond plan.Expr) (out []comparison) {
	for _, e := range plan.Conjuncts(cond) {
		if c, ok := e.(*plan.Call); ok && plan.CommutedBounds[c.Fn.Name] != "" {
			if key, value := innerAndOuter(c); key == c.Args[0] {
				out = append(out, comparison{key, value, c.Fn.Name})
			} else if key != nil {
				out = append(out, comparison{key, value, plan.CommutedBounds[c.Fn.Name]})
			}
		}
	}
	return out
}

// comparisonsBelow rewrites the comparisons of output columns of p, so that they apply to its input.
func comparisonsBelow(p *plan.Project, conds []comparison) (out []comparison) {
	for _, c := range conds {
		if ref, ok := c.key.(*plan.ColRef); ok {
			out = append(out, comparison{p.Exprs[ref.Index], c.value, c.op})
		}
	}
	return out
}

// canSearch reports whether a Materialize can use c. It computes the key for all rows, and the value one more time.
func (d *distributor) canSearch(c comparison) bool {
	return norm.LeafSafe(c.key, d.opt.Dialect) && !plan.CanFail(c.key) && plan.Contains(c.key, isColumn) &&
		plan.SameOrder(c.key.Type(), c.value.Type()) && !plan.Contains(c.value, variesWithinRun)
}

// variesWithinRun reports whether two evaluations of the node e for the same outer rows may differ.
func variesWithinRun(e plan.Expr) bool {
	q, ok := e.(*plan.Subquery)
	if !ok {
		return plan.IsVolatileCall(e)
	}
	return !canDuplicate(q.Plan) || len(outerColumns(q.Plan)) > 0
}

// canDuplicate reports whether two copies of n return the same rows. Copies of nested subqueries could multiply, so n must have none.
func canDuplicate(n plan.Node) bool {
	return !anyOperator(n, func(n plan.Node) bool { return hasExpr(n, isSubquery) }) && isRepeatable(n) && !isVolatile(n)
}

// searchingJoin is withoutScans for a join with one much larger input, which a hash join would read for each outer
// row. The result is a lateral join that searches that input for each row of the other, or nil.
func (d *distributor) searchingJoin(n *plan.Join) plan.Node {
	if len(n.LeftKeys) == 0 || n.Lateral || n.NullAware || n.Asof != nil || !canCopyRight(n) {
		return nil
	}
	pays := func(small, large plan.Node) bool {
		return isSearchable(large) && (d.opt.Always || d.rows(small)*reopenCost < d.rows(large)*hashCost)
	}
	if n.Kind == plan.JoinInner && d.rows(n.Right) < d.rows(n.Left) && !hasExpr(n, isSubquery) && !mayBeSorted(n.Left) && pays(n.Right, n.Left) {
		mirrored := d.searchingJoin(n.Mirrored())
		columns, first := plan.ColumnRefs(mirrored), len(n.Right.Columns())
		return project(mirrored, slices.Concat(columns[first:], columns[:first]))
	}
	if !pays(n.Left, n.Right) {
		return nil
	}
	var conds []comparison
	for i, key := range n.RightKeys {
		conds = append(conds, comparison{key, deeper.expr(n.LeftKeys[i], 0), "="})
	}
	out := plan.CopyNode(n).(*plan.Join)
	plan.ReplaceSubplans(out, func(sub plan.Node) plan.Node { return d.withoutScans(sub, nil) })
	out.Left, out.Right = d.withoutScans(n.Left, nil), d.withoutScans(deeper.node(n.Right, 1), conds)
	out.Lateral, out.BuildLeft = true, false
	return out
}

// isSearchable reports whether n returns the same rows whenever it runs for an outer row, and whether conditions on these
// rows reach its Materialize.
func isSearchable(n plan.Node) bool {
	switch n := n.(type) {
	case *plan.Filter, *plan.Project:
		return !isVolatile(n) && isSearchable(n.Inputs()[0])
	case *plan.Leaf:
		if plan.IsPlainScan(n) && n.First == nil && len(n.Joins) == 0 {
			return true
		}
	}
	return startsScans(n) && isInvariant(n)
}

// materialize returns a plan that reads the uncorrelated plan n once, and indexes its rows for conds.
// If ordered is true, the plan keeps the order that the rows have on the broker.
func (d *distributor) materialize(n plan.Node, conds []comparison, ordered bool) plan.Node {
	m := &plan.Materialize{Input: n}
	var ranges []bounds
	for _, c := range conds {
		switch {
		case !d.canSearch(c):
		case c.op == "=":
			m.Keys, m.Values = append(m.Keys, c.key), append(m.Values, c.value)
		case !ordered && !d.opt.HidesAboveScans: // the order of the rows would reveal that of a hidden column
			ranges = addBound(ranges, c)
		}
	}
	for _, r := range ranges {
		if m.Order == nil || r.low != nil && r.high != nil && (m.Low == nil || m.High == nil) {
			m.Order, m.Low, m.High = r.key, r.low, r.high
		}
	}
	plan.ReplaceSubplans(m, func(sub plan.Node) plan.Node { return d.withoutScans(sub, nil) })
	switch {
	case ordered: // only the broker may number the rows, because an exchange below the window would mix the branches of a UNION ALL
		m.Input = numberRows(n, nil, nil)
		m.Order, d.memo[m.Input] = plan.ColumnRef(m, len(n.Columns())), []*placement{d.onBroker(m.Input)}
	case len(n.Columns()) == 0: // an exchange needs a column
		m.Input = project(n, []plan.Expr{plan.BoolConst(true)})
	default:
		return m
	}
	return project(m, plan.ColumnRefs(n))
}

// bounds limit the values of a key. Either may be nil.
type bounds struct{ key, low, high plan.Expr }

func addBound(list []bounds, c comparison) []bounds {
	i := slices.IndexFunc(list, func(b bounds) bool { return plan.SameExpr(b.key, c.key) })
	if i < 0 {
		i, list = len(list), append(list, bounds{key: c.key})
	}
	if c.op[0] == '<' {
		list[i].high = c.value
	} else {
		list[i].low = c.value
	}
	return list
}
