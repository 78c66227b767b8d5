package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// PostgreSQL has no ASOF JOIN, so its users find the nearest row with a lateral or scalar subquery:
//
//	SELECT … FROM o, LATERAL (SELECT x FROM i WHERE i.k = o.k AND i.t <= o.t ORDER BY i.t DESC LIMIT 1) d
//	SELECT … FROM o ASOF JOIN (SELECT x, k, t FROM i) d ON d.k = o.k AND d.t <= o.t
//
// If further sort keys break ties, the derived table returns only the first row for each k and t.

const (
	// asofRowNanos is the cost of fetching and sorting one right row of an ASOF join; see rescanNanos.
	asofRowNanos = 200
	// maxAsofRowsPerKey limits the mean size of a key, because an ASOF join is slow if a key does not fit in memory.
	maxAsofRowsPerKey = 2_000_000
)

// joinNearestLaterals applies optrule.DecorrelateNearest to the lateral subqueries in a FROM item. filters are the predicates
// above that item, and are used only for row estimates.
func (u *unnester) joinNearestLaterals(q *logical.Query, it logical.FromItem, filters []plan.Expr) {
	switch it := it.(type) {
	case *logical.FromGroup:
		filters = slices.Concat(filters, it.Where)
		var items []logical.FromItem
		for _, item := range it.Items {
			u.joinNearestLaterals(q, item, filters)
			if !u.joinNearestLateral(q, plan.JoinInner, items, item, filters) {
				items = append(items, item)
			}
		}
		it.Items = items
	case *logical.JoinItem:
		u.joinNearestLaterals(q, it.Left, filters)
		u.joinNearestLaterals(q, it.Right, filters)
		// ON tests the nearest row, whereas the condition of an ASOF join restricts the candidates.
		hasCondition := slices.ContainsFunc(it.On, func(e plan.Expr) bool { return !plan.IsTrue(e) })
		left := []logical.FromItem{it.Left}
		if it.Plain() && !hasCondition && (it.Kind == plan.JoinInner || it.Kind == plan.JoinLeft) && u.joinNearestLateral(q, it.Kind, left, it.Right, filters) {
			*it = *left[0].(*logical.JoinItem)
		}
	}
}

// joinNearestLateral replaces the item of left that right references with an ASOF join of both, and reports whether it did.
func (u *unnester) joinNearestLateral(q *logical.Query, kind plan.JoinKind, left []logical.FromItem, right logical.FromItem, filters []plan.Expr) bool {
	item, isRel := right.(*logical.RelItem)
	if !isRel || subqueryOf(item) == nil {
		return false
	}
	n := u.matchNearest(item.Rel.Query)
	if n == nil || !readsAllRowsOnce(q) {
		return false
	}
	at := slices.IndexFunc(left, func(it logical.FromItem) bool { return areComputable(n.conds, logical.RelsOf(it)) })
	if at < 0 || !u.asofIsCheaper(outerRows(left, [][]plan.Expr{filters}), n) {
		return false
	}
	left[at] = &logical.JoinItem{Kind: kind, Asof: true, Left: left[at], Right: item, On: u.allCandidates(item.Rel, n)}
	return true
}

// nearest applies optrule.DecorrelateNearest to a scalar subquery. It returns nil if the rule does not apply.
func (j *subJoins) nearest(s *logical.SubqueryExpr) plan.Expr {
	q := extremeAsFirstRow(s.Query)
	n := j.matchNearest(q)
	// Under a LIMIT, the select list may be computed for a few rows only.
	if n == nil || !areComputable(n.conds, j.local) || j.owner.Limit != nil && !j.body.Grouped {
		return nil
	}
	filters := slices.DeleteFunc(slices.Clone(j.body.From.Where), func(e plan.Expr) bool {
		return plan.Contains(e, func(x plan.Expr) bool { return x == plan.Expr(s) })
	})
	if !j.isClosed || !isUnconditional(j.owner, s) || !j.asofIsCheaper(outerRows(j.body.From.Items, [][]plan.Expr{filters}), n) {
		return nil
	}
	rel := logical.NewQueryRelation("subquery", q)
	j.joins = append(j.joins, subJoin{rel: rel, on: j.allCandidates(rel, n), asof: true})
	return rel.Ref(0, -1)
}

// extremeAsFirstRow turns SELECT max(x) into SELECT x … ORDER BY x DESC LIMIT 1, and likewise for min. As scalar subqueries, both
// are equivalent if an inequality on x rejects its NULLs. It returns other queries unchanged.
func extremeAsFirstRow(q *logical.Query) *logical.Query {
	b := q.SelectWith(logical.ClauseGrouping)
	if b == nil || len(b.GroupBy) > 0 {
		return q
	}
	a, ok := b.Targets[0].Expr.(*logical.AggExpr)
	if !ok || a.Call.Spec.Name != "max" && a.Call.Spec.Name != "min" || a.Call.Filter != nil || a.Typ != a.Call.Args[0].Type() {
		return q
	}
	if empty, err := emptyResult(a.Call.Spec); err != nil || !empty.Null {
		return q
	}
	x := a.Call.Args[0]
	return &logical.Query{Cols: q.Cols, Limit: &plan.Const{Value: column.IntValue(schema.Int64, 1)}, Body: &logical.SelectBody{
		From: b.From, Targets: []logical.Target{{Name: b.Targets[0].Name, Expr: x}}, Order: []plan.SortKey{{Expr: x, Desc: a.Call.Spec.Name == "max"}},
	}}
}

// isUnconditional reports whether q needs s for all rows, and not only in a branch of CASE, COALESCE, OR or FILTER.
func isUnconditional(q *logical.Query, s plan.Expr) (found bool) {
	var visit func(e plan.Expr) bool
	visit = func(e plan.Expr) bool {
		found = found || e == s
		var first plan.Expr
		switch e := e.(type) {
		case *plan.Case:
			if len(e.Whens) > 0 {
				first = e.Whens[0].Cond
			}
		case *plan.Or:
			first = e.Args[0]
		case *logical.AggExpr:
			first = e.Call.Filter
		}
		plan.Walk(first, visit)
		return first == nil
	}
	q.EachSlot(func(e *plan.Expr) { plan.Walk(*e, visit) })
	return found
}

// nearestRow is a subquery that returns the row that is nearest to an outer value.
type nearestRow struct {
	correlation
	breaksTies bool      // there are several sort keys
	conds      []keyPair // the keys, and then the inequality
}

// matchNearest returns q as a nearestRow, or nil.
func (u *unnester) matchNearest(q *logical.Query) *nearestRow {
	if !u.rules.Enabled(optrule.DecorrelateNearest) || !isOne(q.Limit) {
		return nil
	}
	c, ok := u.correlateSortedScan(q)
	if !ok || len(c.residual) != 1 {
		return nil
	}
	b := q.Body.(*logical.SelectBody)
	cmp, ok := plan.AsInequality(c.residual[0])
	if !ok || len(b.Order) == 0 {
		return nil
	}
	in, out, ok := c.sides(cmp)
	isUpperBound := (cmp.Fn.Name[0] == '<') == (in == cmp.Args[0])
	if !ok || !isColumnOrCast(in) || !isColumnOrCast(out) || !sortsLike(in, b.Order[0].Expr) || b.Order[0].Desc != isUpperBound {
		return nil
	}
	return &nearestRow{correlation: c, breaksTies: len(b.Order) > 1, conds: append(slices.Clip(c.keys), keyPair{eq: cmp, in: in, out: out})}
}

// sortsLike reports whether operand is key, possibly with a cast that a comparison has added.
func sortsLike(operand, key plan.Expr) bool {
	cast, isCast := operand.(*plan.Cast)
	return plan.SameExpr(operand, key) || isCast && plan.SameExpr(cast.Arg, key) && norm.PreservesValues(key.Type(), cast.Typ)
}

// isColumnOrCast reports whether e is a column, possibly with casts. Other operands might be folded to
// a constant, which would leave the ASOF join without its inequality.
func isColumnOrCast(e plan.Expr) bool {
	if cast, ok := e.(*plan.Cast); ok {
		return isColumnOrCast(cast.Arg)
	}
	_, ok := e.(*logical.ColumnVar)
	return ok
}

// asofIsCheaper reports whether an ASOF join costs less than running n for each row of outer.
func (u *unnester) asofIsCheaper(outer *logical.FromGroup, n *nearestRow) bool {
	scans := u.rescans(outer)
	if scans == 0 {
		return false
	}
	rows, keys := u.rowsAndKeys(&n.correlation)
	return rows*asofRowNanos < scans*rescanNanos && rows <= keys*maxAsofRowsPerKey
}

// allCandidates makes rel, whose query is n, return the candidates for all outer rows. It returns the condition of the ASOF join.
func (u *unnester) allCandidates(rel *logical.Relation, n *nearestRow) []plan.Expr {
	if n.breaksTies {
		return u.limitPerKey(rel, &n.correlation, n.conds, 1)
	}
	return u.limitPerKey(rel, &n.correlation, n.conds, allRows)
}
