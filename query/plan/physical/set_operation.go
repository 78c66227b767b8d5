package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// distinctSetInput deduplicates an input of a set operation, ANY or ALL if most of its rows repeat. Servers
// group in parallel and on dictionary codes, whereas the set operator hashes every decoded row.
func (p *planner) distinctSetInput(n plan.Node) plan.Node { return p.distinctScan(n, false) }

// distinctScan deduplicates a scan if most of its rows repeat. If optimistic is set, it assumes that they do
// when a column has no statistics.
func (p *planner) distinctScan(n plan.Node, optimistic bool) plan.Node {
	if !plan.IsPlainScan(n) || plan.IsCorrelated(n) {
		return n
	}
	scan, keys, in := n.(*plan.Leaf), plan.ColumnRefs(n), p.est.Cardinality(n)
	known := true
	for i, e := range scan.Output {
		_, isColumn := e.(*plan.ColRef)
		repeated := slices.ContainsFunc(scan.Output[:i], func(other plan.Expr) bool { return plan.SameExpr(e, other) })
		if !isColumn || repeated || e.Type().List {
			return n
		}
		known = known && in.Cols[i].Distinct > 0
	}
	if len(keys) == 0 || !known && !optimistic || known && costmodel.GroupCount(in, keys) > maxDedupRatio*in.Rows {
		return n
	}
	out := slices.Clone(n.Columns())
	leaf := p.leafAggregate(scan, keys, nil, out)
	if leaf == nil {
		return n
	}
	return &plan.MergeAgg{Input: leaf, Groups: len(out), Pushdown: plan.AllGroups(), Out: out}
}

func (p *planner) setPlan(q *logical.Query, b *logical.SetBody, outer *outerLink) (plan.Node, error) {
	l, err := p.query(b.Left, outer)
	if err != nil {
		return nil, err
	}
	r, err := p.query(b.Right, outer)
	if err != nil {
		return nil, err
	}
	// UNION streams its rows, so a LIMIT without ORDER BY can end it before it has read its inputs.
	endsEarly := b.Kind == plan.SetUnion && q.Limit != nil && len(q.Order) == 0
	if !b.All && !endsEarly && p.rules.Enabled(optrule.DistinctSetInputs) {
		l, r = p.distinctSetInput(l), p.distinctSetInput(r)
	}
	if b.Kind == plan.SetUnion && !b.All && p.rules.Enabled(optrule.MergeUnions) {
		l, r = withDuplicates(l), withDuplicates(r)
	}
	return &plan.SetOp{Kind: b.Kind, All: b.All, Left: l, Right: r, Out: outCols(q.Cols)}, nil
}
