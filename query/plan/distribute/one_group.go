package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// An aggregation without keys has one group, so no shuffle by keys can divide the merging of the values that it
// collects. The servers work on its states instead, which are much smaller than rows, and already sorted or
// deduplicated. Percentiles and distinct counts can be combined:
//
//	Aggregate                          adds the counts of the parts, and takes all other results from part 0
//	  Gather
//	    Merge Aggregate                by part
//	      Redistribute Ranges
//	        Split Distinct Sets        by a hash of the values
//	          Trim Percentiles         keeps the values that are near the wanted ranks
//	            Local Exchange         the states wait in this port, which can spill
//	            Broadcast
//	              Summarize Percentiles

// stateStepWeight is the cost of a plan.DivideStates relative to that of merging the same states.
const stateStepWeight = 0.3

// splitStateCost is the cost of splitting a row of states, apart from its values.
const splitStateCost = 3000

// mergeOneGroup returns placements on the broker of the final aggregation m over states, in which the servers do
// most of the merging. split allows dividing the sets of distinct counts. m.Input is ignored.
func (d *distributor) mergeOneGroup(m *plan.MergeAgg, states *placement, split bool) (out []*placement) {
	switch {
	case d.servers < 2 || !d.opt.Always && states.valuesCost < exchangeCost:
		return nil
	case m.GroupingSets != nil:
		return d.splitGroupingSets(m, states)
	case m.Groups > 0:
		return nil
	}
	inputs := []*placement{states}
	if share := percentileShare(m.Aggs); share > 0 {
		trimmed := d.trimPercentiles(m.Aggs, states, share)
		inputs, out = append(inputs, trimmed), append(out, d.place(m, 1, d.gather(trimmed)))
	}
	if split && d.hasSetsToSplit(m, states) {
		for _, p := range inputs {
			out = append(out, d.splitSets(m, p))
		}
	}
	return out
}

func (d *distributor) hasSetsToSplit(m *plan.MergeAgg, states *placement) bool {
	return states.hasSparseSets || d.opt.Always && slices.ContainsFunc(m.Aggs, func(c plan.AggCall) bool { return c.Spec.CountsDistinct() })
}

// percentileShare estimates the fraction of the cost of merging aggs that is due to exact percentiles.
func percentileShare(aggs []plan.AggCall) float64 {
	var some, all float64
	for i := range aggs {
		cost := valueCost(&aggs[i])
		if all += cost; aggs[i].Spec.CanTrim() {
			some += cost
		}
	}
	return some / max(all, 1)
}

// trimPercentiles returns states without most values of the percentiles, which cause the given share of their cost.
func (d *distributor) trimPercentiles(aggs []plan.AggCall, states *placement, share float64) *placement {
	shared := d.share(plan.CTE{Name: "aggregate states"}, states)
	shared.valuesCost = states.valuesCost * share
	summaries := d.place(&plan.DivideStates{Step: plan.SummarizePercentiles, Aggs: aggs}, states.rows, shared.readAgain())
	summaries = d.replicate(summaries)
	out := d.place(&plan.DivideStates{Step: plan.TrimPercentiles, Summaries: summaries.node, Aggs: aggs}, states.rows, shared, summaries)
	out.valuesCost = states.valuesCost * (1 - share)
	return out
}

// exchangeParts returns states after an exchange in which each server gets one part of the sets of the distinct counts.
func (d *distributor) exchangeParts(aggs []plan.AggCall, states *placement) *placement {
	parts := int(d.servers)
	split := d.place(&plan.DivideStates{Step: plan.SplitSets, Aggs: aggs, Parts: parts}, states.rows*d.servers, states)
	received := d.exchange(split, plan.Range, []plan.Expr{plan.ColumnRef(split.node, 0)})
	received.node.(*plan.Redistribute).Ranges = parts
	received.share, received.valuesCost = 1/d.servers, states.valuesCost
	return received
}

// splitSets returns the placement of m in which each server merges one part of the sets of the distinct counts.
func (d *distributor) splitSets(m *plan.MergeAgg, states *placement) *placement {
	received := d.exchangeParts(m.Aggs, states)
	part := plan.ColumnRef(received.node, 0)
	merge := &plan.MergeAgg{Groups: 1, Aggs: m.Aggs, Pushdown: plan.AllGroups(), Out: slices.Concat(received.node.Columns()[:1], m.Out)}
	combine, result := &plan.Aggregate{}, &plan.Project{Out: m.Out}
	for i, c := range m.Aggs {
		call := mustAggregate("any_value", plan.ColumnRef(merge, 1+i))
		if call.Filter = mustCall("=", part, plan.Int32Const(0)); c.Spec.CountsDistinct() {
			call = mustAggregate("sum", call.Args...)
		}
		combine.Aggs, combine.Out = append(combine.Aggs, call), append(combine.Out, plan.OutCol{Name: m.Out[i].Name, Type: call.Spec.ResultType()})
		result.Exprs = append(result.Exprs, cast(plan.ColumnRef(combine, i), m.Out[i].Type))
	}
	return d.place(result, 1, d.place(combine, 1, d.gather(d.place(merge, d.servers, received))))
}

// splitGroupingSets is like splitSets for grouping sets, whose grand total is one group too. Each server computes all groups
// from its part, and the broker adds their counts.
func (d *distributor) splitGroupingSets(m *plan.MergeAgg, states *placement) []*placement {
	if !d.canSplitGroupingSets(m, states) {
		return nil
	}
	n, received := m.Groups, d.exchangeParts(m.Aggs, states)
	if !d.opt.Always {
		received.cost += states.rows * splitStateCost
	}
	in, setNumber := plan.ColumnRefs(received.node)[1:], plan.OutCol{Name: "grouping set", Type: schema.Int32}
	merge := &plan.Aggregate{
		GroupBy: in[:n], Aggs: plan.MergingCalls(m.Aggs, in[n:]), GroupingSets: m.GroupingSets, NumberSets: true,
		Out: append(slices.Clone(m.Out[:n+len(m.Aggs)]), setNumber),
	}
	refs := plan.ColumnRefs(merge)
	combine := &plan.Aggregate{GroupBy: append(refs[:n:n], refs[len(refs)-1]), Out: append(m.Out[:n:n], setNumber)}
	for i, c := range m.Aggs {
		call := mustAggregate("any_value", refs[n+i])
		if c.Spec.Name == "count" {
			call = mustAggregate("sum", call.Args...)
		}
		combine.Aggs, combine.Out = append(combine.Aggs, call), append(combine.Out, plan.OutCol{Name: m.Out[n+i].Name, Type: call.Spec.ResultType()})
	}
	combined := d.place(combine, states.rows, d.gather(d.place(merge, received.rows, received)))
	return []*placement{d.place(restoreColumns(&plan.MergeAgg{Groups: n + 1, Out: combine.Out}, m), combined.rows, combined)}
}

// canSplitGroupingSets requires that any aggregate but a count is NULL without input, because only the server of part 0 gets its states.
func (d *distributor) canSplitGroupingSets(m *plan.MergeAgg, states *placement) bool {
	return m.Groups > 0 && d.hasSetsToSplit(m, states) && !slices.ContainsFunc(m.Aggs, dependsOnOrder) && d.opt.Dialect == fn.Postgres
}
