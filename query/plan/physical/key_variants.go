package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A leaf encodes each group key with a dictionary that has one entry for all equal values, such as
// 1.0 and 1.00, or '1 mon' and '30 days'. The entry may come from another group, or from a row that
// the filter rejects. A group therefore reads such a key from one of its own rows, with any_value.

// aggregateInLeaves plans a as partial aggregations in the leaves of its input, and their merge. It
// returns nil if that is not possible.
func (p *planner) aggregateInLeaves(a *plan.Aggregate) plan.Node {
	calls, out, exprs := slices.Clone(a.Aggs), slices.Clone(a.Out), plan.ColumnRefs(a)
	for i, key := range a.GroupBy {
		source := key
		if plan.IsPlainScan(a.Input) {
			source = plan.OverLeaf(a.Input.(*plan.Leaf), key)
		}
		// A second evaluation of a volatile key would give another value.
		if !plan.KeyHasVariants(source) || plan.Contains(source, plan.IsVolatileCall) {
			continue
		}
		spec, _, err := agg.Resolve("any_value", []schema.Type{key.Type()}, false, p.dialect)
		if err != nil {
			return nil
		}
		own := &plan.ColRef{Index: len(a.GroupBy) + len(calls), Typ: key.Type()}
		calls = append(calls, plan.AggCall{Spec: spec, Args: []plan.Expr{key}})
		out = slices.Insert(out, own.Index, plan.OutCol{Name: spec.Name, Type: own.Typ})
		if a.GroupingSets == nil {
			exprs[i] = own
		} else { // the key stays NULL in the sets that omit it
			exprs[i] = &plan.Case{Typ: own.Typ, Whens: []plan.When{{Cond: &plan.IsNull{Arg: exprs[i]}, Then: exprs[i]}}, Else: own}
		}
	}
	partial := p.inLeaves(a.Input, func(l *plan.Leaf) *plan.Leaf { return p.leafAggregate(l, a.GroupBy, calls, out) })
	if partial == nil {
		return nil
	}
	merge := &plan.MergeAgg{
		Input:        partial,
		Groups:       len(a.GroupBy),
		Aggs:         plan.PartialAggs(partial, calls),
		GroupingSets: a.GroupingSets,
		NumberSets:   a.NumberSets,
		Pushdown:     plan.AllGroups(),
		Out:          out,
	}
	if len(calls) == len(a.Aggs) {
		return merge
	}
	if a.NumberSets {
		exprs[len(exprs)-1] = plan.ColumnRef(merge, len(out)-1)
	}
	return &plan.Project{Input: merge, Exprs: exprs, Out: a.Out}
}
