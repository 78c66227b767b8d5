package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// rowsPerScan is how many rows the broker can fetch and sort in the time that it takes to send one
// more scan to the servers.
const rowsPerScan = 2000

// maxRangeRows is the size of the largest table that a range semi join fetches. The join cannot spill,
// whereas a scan per outer row needs no memory.
const maxRangeRows = 5_000_000

// filterRows applies conds to n, which outputs columns of the relations in rels. An
// EXISTS that is correlated by inequalities becomes a range join, unless n has so few rows that one
// scan for each of them is cheaper than fetching the subquery's tables.
func (p *planner) filterRows(n plan.Node, l *layout, rels logical.RelSet, conds []plan.Expr) (plan.Node, error) {
	var pending []plan.Expr
	for len(conds) > 0 {
		c := conds[0]
		conds = conds[1:]
		s, ok := p.matchRangeSemiJoin(c, rels)
		if !ok || p.storedRows(s.Query) > mostFetchedRows(&s, p.est.Cardinality(n).Rows) {
			pending = append(pending, c)
			continue
		}
		// Conjuncts that cannot fail guard the join, even if they are written after it.
		var later []plan.Expr
		for _, c := range conds {
			if logical.HasSubquery(c) || norm.CanFail(c) {
				later = append(later, c)
			} else {
				pending = append(pending, c)
			}
		}
		left, err := p.filter(n, l, pending)
		if err != nil {
			return nil, err
		}
		right, rightLayout, err := p.planFrom(s.Items, s.Inner, l.outer)
		if err != nil {
			return nil, err
		}
		join, _, err := p.join(s.Kind, left, l, rels, right, rightLayout, s.Rels, s.Conds)
		if err != nil {
			return nil, err
		}
		join.Out = join.Out[:len(left.Columns())]
		n, pending, conds = join, nil, later
	}
	return p.filter(n, l, pending)
}

// mostFetchedRows returns the size of the subquery's table up to which a range join is cheaper than a scan for each of
// outerRows. Such a scan is cheap only if it compares a plain column, for which it can skip segments and blocks.
func mostFetchedRows(s *logical.SemiJoinSpec, outerRows float64) float64 {
	isInnerColumn := func(e plan.Expr) bool { v, ok := e.(*logical.ColumnVar); return ok && s.Rels[v.Rel] }
	comparesColumn := func(c plan.Expr) bool {
		call, ok := c.(*plan.Call)
		return ok && slices.ContainsFunc(call.Args, isInnerColumn)
	}
	const fullScansPerFetch = 10
	if outerRows > fullScansPerFetch && !slices.ContainsFunc(s.Conds, comparesColumn) {
		return maxRangeRows
	}
	return min(max(replayedRows, rowsPerScan*outerRows), maxRangeRows)
}

// matchRangeSemiJoin matches [NOT] EXISTS with an inequality between the subquery and rels.
//
// A range join computes the subquery's own predicates for all rows, so they must not depend on a guard among
// the join predicates. It also fetches all rows of the subquery, which must therefore not be a join: that can be
// far larger than its tables, whereas EXISTS stops at the first row.
func (p *planner) matchRangeSemiJoin(c plan.Expr, rels logical.RelSet) (logical.SemiJoinSpec, bool) {
	s, ok := logical.SplitSubquery(c, rels, p.rules)
	if !ok || !p.rules.Enabled(optrule.RangeSemiJoin) || !s.Correlated || len(s.Rels) > 1 ||
		s.HasEquiJoinKey(rels) || slices.ContainsFunc(s.Inner, norm.CanFail) {
		return s, false
	}
	ranges := 0
	for _, c := range s.Conds {
		if logical.IsRangeCondition(c, rels, s.Rels) {
			ranges++
		}
	}
	return s, ranges == len(s.Conds) || ranges > 0 && !slices.ContainsFunc(s.Conds, norm.CanFail)
}

// storedRows returns the total size of the stored tables that q reads, ignoring its filters.
func (p *planner) storedRows(q *logical.Query) (rows float64) {
	for r := range logical.DefinedIn(q) {
		if r.Table != nil && r.Table.Table != nil {
			rows += p.est.Table(&plan.Leaf{Table: r.Table.Table, Offline: r.Table.Offline}).Rows
		}
	}
	return rows
}
