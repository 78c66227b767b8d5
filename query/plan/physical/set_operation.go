package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// distinctSetInput deduplicates an input of a set operation, ANY or ALL if most of its rows repeat. Servers
// group in parallel and on dictionary codes, whereas the set operator hashes every decoded row.
func (p *planner) distinctSetInput(n plan.Node) plan.Node { return p.distinctScan(n, false) }

// decidingValues returns the rows of n that decide the uncorrelated subquery s, if it applies an inequality to ANY or ALL:
// the smallest or the largest value, and a NULL if there is one. Otherwise it returns nil.
func (p *planner) decidingValues(s *logical.SubqueryExpr, n plan.Node) plan.Node {
	value, name := plan.ColumnRef(n, 0), "min"
	if (s.Op.Fn.Name[0] == '<') == (s.Kind == plan.SubqueryAny) {
		name = "max"
	}
	if !plan.IsInequality(s.Op.Fn.Name) || !plan.SameOrder(s.Arg.Type(), value.Typ) || plan.IsCorrelated(n) {
		return nil
	}
	spec, castTo, err := agg.Resolve(name, []schema.Type{value.Typ}, false, p.dialect)
	if err != nil || castTo[0] != value.Typ || spec.ResultType() != value.Typ {
		return nil
	}
	keys, aggs := []plan.Expr{&plan.IsNull{Arg: value}}, []plan.AggCall{{Spec: spec, Args: []plan.Expr{value}}}
	out := []plan.OutCol{{Name: "is null", Type: schema.Bool}, {Name: name, Type: value.Typ}}
	var groups plan.Node = &plan.Aggregate{Input: n, GroupBy: keys, Aggs: aggs, Out: out}
	if plan.IsPlainScan(n) {
		if leaf := p.leafAggregate(n.(*plan.Leaf), keys, aggs, out); leaf != nil {
			groups = &plan.MergeAgg{Input: leaf, Groups: 1, Aggs: leaf.Aggs, Pushdown: plan.AllGroups(), Out: out}
		}
	}
	return &plan.Project{Input: groups, Exprs: plan.ColumnRefs(groups)[1:], Out: out[1:]}
}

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
		if !isColumn || repeated || e.Type().List || plan.KeyHasVariants(e) {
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
