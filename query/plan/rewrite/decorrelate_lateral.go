package rewrite

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// The costs that decide between a scan per outer row and one top-N per key, in nanoseconds.
const (
	rescanNanos   = 100_000 // cost of running the subquery's scan for one outer row
	topNRowNanos  = 10      // cost of checking whether one scanned row is in its key's top N
	topNKeptNanos = 1000    // cost of storing and joining one row that is in the top N
	// minLateralRows is the minimum number of outer rows for decorrelation. With fewer rows, the
	// subquery always runs once per row, so that a bad estimate for the inner table cannot turn a
	// few lookups into a full scan.
	minLateralRows = 32
)

// allRows is the limit of a subquery without LIMIT.
const allRows = math.MaxInt64

// decorrelateLaterals turns lateral subqueries with a LIMIT into joins:
//
//	SELECT … FROM o, LATERAL (SELECT x FROM i WHERE i.k = o.k ORDER BY t LIMIT 3) d
//	SELECT … FROM o, (SELECT x, k FROM i QUALIFY row_number() OVER (PARTITION BY k ORDER BY t) <= 3) d
//	WHERE d.k = o.k
//
// A subquery without ORDER BY and LIMIT needs no row numbers. It is rewritten only in a left join, because
// in an inner join it is merged into the enclosing query.
//
// The function searches the given FROM item of q. filters are the predicates above that item, and
// are used only for row estimates. It also applies joinAggregates, and reports whether that left a subquery to pull up.
func (u *unnester) decorrelateLaterals(q *logical.Query, it logical.FromItem, filters []plan.Expr) (found bool) {
	switch it := it.(type) {
	case *logical.FromGroup:
		for i, item := range it.Items {
			if _, isRel := item.(*logical.RelItem); !isRel {
				found = u.decorrelateLaterals(q, item, slices.Concat(filters, it.Where)) || found
			} else if u.joinAggregates(q, it.Items[:i], item, false, filters, it.Where) {
				found = true
			} else if i > 0 {
				it.Where = append(slices.Clip(it.Where), u.lateralToJoin(q, it.Items[:i], item, false, filters, it.Where)...)
			}
		}
	case *logical.JoinItem:
		found = u.decorrelateLaterals(q, it.Left, filters)
		found = u.decorrelateLaterals(q, it.Right, filters) || found
		if it.Plain() && (it.Kind == plan.JoinInner || it.Kind == plan.JoinLeft) {
			// A left join ON true with exactly one row is an inner join.
			left, isOuter := []logical.FromItem{it.Left}, it.Kind == plan.JoinLeft
			on := slices.DeleteFunc(slices.Clone(it.On), plan.IsTrue)
			if (!isOuter || len(on) == 0) && u.joinAggregates(q, left, it.Right, isOuter, filters) {
				it.Kind, it.Left, it.On = plan.JoinInner, left[0], on
				return true
			}
			// Without row numbers, predicates can reach the scan, and must not fail there for rows without a match.
			unlimited := it.Kind == plan.JoinLeft && !slices.ContainsFunc(slices.Concat(it.On, filters), norm.CanFail)
			it.On = append(slices.Clip(it.On), u.lateralToJoin(q, left, it.Right, unlimited, filters)...)
		}
	}
	return found
}

// joinAggregates decorrelates right if it aggregates without GROUP BY, and reports whether it did. The item of
// left that has the keys is replaced with a join, and right keeps only the expressions over the aggregates:
//
//	SELECT … FROM o, LATERAL (SELECT count(*) FROM i WHERE i.k = o.k) d
//	SELECT … FROM o LEFT JOIN (SELECT k, count(*) FROM i GROUP BY k) g ON g.k = o.k, LATERAL (SELECT coalesce(g.count, 0)) d
//
// needsRow excludes a subquery with HAVING, which may return no row.
func (u *unnester) joinAggregates(q *logical.Query, left []logical.FromItem, right logical.FromItem, needsRow bool, filters ...[]plan.Expr) bool {
	item, isRel := right.(*logical.RelItem)
	if !isRel || len(left) == 0 || subqueryOf(item) == nil {
		return false
	}
	sub := item.Rel.Query
	b := sub.SelectWith(logical.ClauseGrouping | logical.ClauseHaving)
	if b == nil || !b.Grouped || len(b.GroupBy) > 0 || needsRow && b.Having != nil {
		return false
	}
	if !q.Only(logical.RewritableOutput) || !readsAllRowsOnce(q) || logical.IsVolatile(sub) || !u.isEstimable(sub) {
		return false
	}
	c, ok := u.correlate(sub, b)
	at := slices.IndexFunc(left, func(it logical.FromItem) bool {
		return !slices.ContainsFunc(c.keys, func(k keyPair) bool { return !logical.RelsOf(it).Covers(k.out) })
	})
	if !ok || at < 0 {
		return false
	}
	// A group costs no more than the first row of a key.
	j := subJoins{unnester: u, local: logical.RelsOf(left[at])}
	if !j.canJoin(&c) || c.canFail() || !u.topNIsCheaper(outerRows(left, filters), &c, 1) {
		return false
	}
	var results []plan.Expr
	for _, t := range b.Targets {
		results = append(results, t.Expr)
	}
	if b.Having != nil {
		results = append(results, b.Having)
	}
	if results = j.aggregated(b, &c, results...); results == nil {
		return false
	}
	results, _ = plan.RewriteList(results, j.unlessFailed)
	rest := &logical.SelectBody{From: &logical.FromGroup{Where: results[len(b.Targets):]}, Targets: slices.Clone(b.Targets)}
	for i := range rest.Targets {
		rest.Targets[i].Expr = results[i]
	}
	item.Rel.Query = &logical.Query{Body: rest, Cols: sub.Cols}
	for _, s := range j.joins {
		left[at] = &logical.JoinItem{Kind: plan.JoinLeft, Left: left[at], Right: &logical.RelItem{Rel: s.rel}, On: s.on}
	}
	return true
}

// outerRows returns the items before a lateral subquery with the filters that apply to them, for row estimates.
func outerRows(left []logical.FromItem, filters [][]plan.Expr) *logical.FromGroup {
	outer := &logical.FromGroup{Items: left}
	rels := logical.RelsOf(outer)
	outer.Where = slices.DeleteFunc(slices.Concat(filters...), func(e plan.Expr) bool {
		return !rels.Covers(e) && (!logical.HasSubquery(e) || rels.UnusedBy(e))
	})
	return outer
}

// lateralToJoin decorrelates right from left and returns the join predicates. It returns nil if
// the rule does not apply. unlimited allows a subquery without LIMIT.
func (u *unnester) lateralToJoin(q *logical.Query, left []logical.FromItem, right logical.FromItem, unlimited bool, filters ...[]plan.Expr) []plan.Expr {
	sub := subqueryOf(right)
	if sub == nil {
		return nil
	}
	limit, ok := rowsPerKey(sub)
	if !ok || limit == allRows && !unlimited || !readsAllRowsOnce(q) {
		return nil
	}
	outer := outerRows(left, filters)
	c, ok := u.correlateSortedScan(sub)
	if !ok || len(c.keys) == 0 || len(c.residual) > 0 || !areComputable(c.keys, logical.RelsOf(outer)) || !u.topNIsCheaper(outer, &c, limit) {
		return nil
	}
	group, pulledUp := right.(*logical.FromGroup)
	if !pulledUp {
		return u.limitPerKey(right.(*logical.RelItem).Rel, &c, c.keys, limit)
	}
	group.Items, group.Where = c.items, c.own
	var on []plan.Expr
	for _, k := range c.keys {
		on = append(on, k.with(k.in))
	}
	return on
}

// subqueryOf returns the query of a derived table, or nil. If the table has been pulled up, only its FROM and
// WHERE clauses remain.
func subqueryOf(it logical.FromItem) *logical.Query {
	switch it := it.(type) {
	case *logical.RelItem:
		if q := it.Rel.Query; q != nil && len(q.VisibleCols()) == len(it.Rel.Cols) {
			return q
		}
	case *logical.FromGroup:
		return &logical.Query{Body: &logical.SelectBody{From: it}}
	}
	return nil
}

// rowsPerKey returns the LIMIT of a sorted SELECT, or allRows if q only filters and projects. ok is false for
// other queries, and if the limit is not a small constant.
func rowsPerKey(q *logical.Query) (limit int64, ok bool) {
	if q.SelectWith(0) != nil {
		return allRows, true
	}
	b := q.SelectWith(logical.ClauseOrderBy | logical.ClauseLimit)
	limit, ok = constantLimit(q.Limit)
	return limit, ok && b != nil && len(b.Order) > 0 && limit >= 1 && limit <= plan.MaxPartitionTopN
}

// readsAllRowsOnce reports whether the SELECT q is uncorrelated and has no LIMIT that could stop its
// joins early.
func readsAllRowsOnce(q *logical.Query) bool {
	b := q.Body.(*logical.SelectBody)
	return (q.Limit == nil || b.Grouped || len(b.Order) > 0) && logical.IsClosed(q)
}

// correlateSortedScan matches a subquery that filters and may sort one table, cannot fail, and has outer references
// only in WHERE.
func (u *unnester) correlateSortedScan(q *logical.Query) (c correlation, ok bool) {
	b := q.SelectWith(logical.ClauseOrderBy | logical.ClauseLimit)
	if b == nil || len(b.Targets) != len(q.Cols) || logical.IsVolatile(q) || !u.isEstimable(q) {
		return c, false
	}
	c, ok = u.correlate(q, b)
	b.EachOutput(func(e plan.Expr) { ok = ok && c.inside.Covers(e) && !norm.CanFail(e) })
	return c, ok && len(c.inside) == 1 && !c.canFail()
}

// areComputable reports whether the outer operands of conds can be computed for every row of outer.
func areComputable(conds []keyPair, outer logical.RelSet) bool {
	return !slices.ContainsFunc(conds, func(k keyPair) bool { return !outer.Covers(k.out) || norm.CanFail(k.out) })
}

// isEstimable reports whether q reads only plain tables of known size, also through derived tables.
func (u *unnester) isEstimable(q *logical.Query) bool {
	ok := true
	for r := range logical.DefinedIn(q) {
		ok = ok && (r.Query != nil || isPlainTable(r) && u.hasRowCount(r))
	}
	logical.EachQueryExpr(q, func(e plan.Expr) {
		if _, isSubquery := e.(*logical.SubqueryExpr); isSubquery {
			ok = false
		}
	})
	return ok
}

func (u *unnester) hasRowCount(r *logical.Relation) bool {
	if u.statistics == nil {
		return false
	}
	s := u.statistics(r.Table.Table.ID)
	return s != nil && s.Rows() > 0
}

// topNIsCheaper reports whether computing the top N of every key of the subquery c in one scan
// costs less than running the subquery for each row of outer.
func (u *unnester) topNIsCheaper(outer *logical.FromGroup, c *correlation, limit int64) bool {
	scans := u.rescans(outer)
	if scans == 0 {
		return false
	}
	rows, keys := u.rowsAndKeys(c)
	return rows*topNRowNanos+min(rows, keys*float64(limit))*topNKeptNanos < scans*rescanNanos
}

// rescans estimates how often a subquery runs for the rows of outer. It returns 0 if that is unknown or below minLateralRows.
func (u *unnester) rescans(outer *logical.FromGroup) float64 {
	q := &logical.Query{Body: &logical.SelectBody{From: outer}}
	if !u.isEstimable(q) || !logical.IsClosed(q) {
		return 0
	}
	if rows := u.estimator.Rows(q); rows >= minLateralRows {
		return rows
	}
	return 0
}

// rowsAndKeys estimates the rows that pass the uncorrelated predicates of c, and their distinct keys.
func (u *unnester) rowsAndKeys(c *correlation) (rows, keys float64) {
	rows = u.estimator.Rows(&logical.Query{Body: &logical.SelectBody{From: &logical.FromGroup{Items: c.items, Where: c.own}}})
	if len(c.keys) == 0 {
		return rows, 1
	}
	groups, _, _ := c.grouped(nil)
	return rows, u.estimator.Rows(groups.Query)
}

// limitPerKey makes the subquery of rel, which is c, return the first rows for all values of the inner operands of conds,
// followed by these operands. It returns conds as join predicates.
func (u *unnester) limitPerKey(rel *logical.Relation, c *correlation, conds []keyPair, limit int64) (on []plan.Expr) {
	old := rel.Query.Body.(*logical.SelectBody)
	number := &logical.WindowExpr{WindowCall: plan.WindowCall{Func: "row_number", OrderBy: old.Order, Frame: plan.DefaultFrame, Typ: schema.Int64}}
	b := &logical.SelectBody{
		From:    &logical.FromGroup{Items: c.items, Where: c.own},
		Targets: slices.Clone(old.Targets),
	}
	if limit != allRows {
		atMost, _ := plan.ResolveExact("<=", []schema.Type{schema.Int64, schema.Int64}, u.dialect) // exists in every dialect
		b.Qualify = &plan.Call{Fn: atMost, Args: []plan.Expr{number, &plan.Const{Value: column.IntValue(schema.Int64, limit)}}, Typ: schema.Bool}
	}
	rel.Query = &logical.Query{Body: b, Cols: slices.Clone(rel.Query.Cols)}
	for _, k := range conds {
		col := logical.OutputColumn{Name: logical.ExprName(k.in), Typ: k.in.Type()}
		number.PartitionBy = append(number.PartitionBy, k.in)
		b.Targets = append(b.Targets, logical.Target{Name: col.Name, Expr: k.in})
		rel.Query.Cols = append(rel.Query.Cols, col)
		rel.AddColumns([]logical.OutputColumn{col})
		on = append(on, k.with(rel.Ref(len(rel.Cols)-1, -1)))
	}
	return on
}
