package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// reduceEarlierJoins shrinks the build sides of a leaf's left and anti joins to the keys of the
// rows that pass the leaf's inner joins (semi-join reduction). This helps because join ordering
// cannot move the selective inner join first in a query such as:
//
//	FROM sales LEFT JOIN returns USING (ticket) JOIN days USING (day) WHERE days.week = 7
//
// A probe row loses its match only if an inner join drops that row anyway. Other joins may see the
// row before it is dropped, so their conditions must be unable to fail. reduceEarlierJoins modifies
// l.Joins.
func (p *planner) reduceEarlierJoins(l *plan.Leaf) {
	fallible := func(j plan.LeafJoin) bool { return slices.ContainsFunc(j.Keys, canFail) || canFail(j.Residual) }
	for i := range l.Joins {
		j := &l.Joins[i]
		if j.Kind != plan.JoinLeft && j.Kind != plan.JoinAnti || j.NullAware || l.HasPolicy || slices.ContainsFunc(l.Joins, fallible) {
			continue
		}
		var best *reduction
		for k, key := range j.Keys {
			t, ok := p.target(j.Build, j.BuildKeys[k])
			if !ok || !isTableColumn(l, key) {
				continue
			}
			keys := keysAfterInnerJoins(l, key)
			if p.est.Cardinality(keys).Rows > p.est.Table(l).Rows/2 {
				// The inner joins keep more than half of the rows, so a reduction would save
				// little.
				return
			}
			if r := p.costReduction(keys, t, j.BuildKeys[k]); r != nil && (best == nil || r.gain > best.gain) && repeatable(keys) && readsOnlyOffline(keys) {
				best = r
			}
		}
		if best != nil {
			j.Build = p.withKeyFilter(j.Build, best.col, p.sharedKeyScan(best.keys))
		}
	}
}

// keysAfterInnerJoins returns a leaf that outputs key, a column of l's table, for the rows that
// survive l's filter and inner joins. It applies only the inner joins whose key is a single column
// of that table, as semi joins, so it may return extra keys.
func keysAfterInnerJoins(l *plan.Leaf, key plan.Expr) *plan.Leaf {
	out := *l
	out.Output, out.OutNames, out.Out = []plan.Expr{key}, []string{"key"}, []plan.OutCol{{Name: "key", Type: key.Type()}}
	out.Joins, out.After = nil, nil
	for i := range l.Joins {
		if j := &l.Joins[i]; j.Kind == plan.JoinInner && len(j.Keys) == 1 && isTableColumn(l, j.Keys[0]) {
			out.Joins = append(out.Joins, plan.LeafJoin{Kind: plan.JoinSemi, Build: j.Build, Keys: j.Keys, BuildKeys: j.BuildKeys, FewRows: j.FewRows})
		}
	}
	out.DropUnread()
	return &out
}

// isTableColumn reports whether e is a column of the leaf's own table.
func isTableColumn(l *plan.Leaf, e plan.Expr) bool {
	c, ok := e.(*plan.ColRef)
	return ok && l.Cols[c.Index].Join == 0
}
