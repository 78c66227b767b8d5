package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// distinctSetInput deduplicates an input of a set operation if most of its rows repeat. Servers
// group in parallel and on dictionary codes, whereas the set operator hashes every decoded row.
func (p *planner) distinctSetInput(n plan.Node) plan.Node {
	if !plan.IsPlainScan(n) || plan.IsCorrelated(n) {
		return n
	}
	scan, keys, in := n.(*plan.Leaf), plan.ColumnRefs(n), p.est.Cardinality(n)
	for i, e := range scan.Output {
		_, isColumn := e.(*plan.ColRef)
		repeated := slices.ContainsFunc(scan.Output[:i], func(other plan.Expr) bool { return plan.SameExpr(e, other) })
		if !isColumn || repeated || e.Type().List || in.Cols[i].Distinct == 0 {
			return n
		}
	}
	if len(keys) == 0 || costmodel.GroupCount(in, keys) > maxDedupRatio*in.Rows {
		return n
	}
	out := slices.Clone(n.Columns())
	leaf := p.leafAggregate(scan, keys, nil, out)
	if leaf == nil {
		return n
	}
	return &plan.MergeAgg{Input: leaf, Groups: len(out), Pushdown: plan.AllGroups(), Out: out}
}
