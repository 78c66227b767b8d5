package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// distinctSplit computes aggregates with DISTINCT without merging sets of values, so that it can use all
// servers however few groups there are. For count(DISTINCT x), sum(y) … GROUP BY k, the steps are:
//
//  1. Group by k and x, with the partial state of sum(y).
//  2. Merge these groups after a shuffle, so that each pair of k and x remains once in the cluster. With
//     grouping sets, add x to each set.
//  3. Group by k and the number of the set, with the partial states of count(x) and sum(y).
//  4. Merge these groups as usual.
//
// All calls with DISTINCT must have the same argument. A grouping set for each argument would allow
// several, but is hardly faster than merging their sets of values, and needs twice the CPU time. Without
// keys, mergeOneGroup divides these sets instead.
type distinctSplit struct {
	d     *distributor
	final *plan.MergeAgg // the aggregation that is replaced; its Input is ignored
	keys  []plan.Expr    // the keys of step 1: those of final, then the distinct argument
	plain []plan.AggCall // the calls without DISTINCT
}

// splitDistinct returns the split of m, or nil if there is none or it cannot pay off. partial is the
// usual input of m, which groups by keys and computes aggs.
func (d *distributor) splitDistinct(m *plan.MergeAgg, partial *placement, keys []plan.Expr, aggs []plan.AggCall) *distinctSplit {
	if !d.opt.Always && partial.valuesCost*float64(max(len(m.GroupingSets), 1)) < exchangeCost {
		return nil
	}
	var distinct plan.Expr
	var plain []plan.AggCall
	for _, c := range aggs {
		if !c.Spec.Distinct {
			// Sketches and lists are too large to keep one for each distinct value. Step 2 could also
			// flush them under memory pressure, and would then return a value twice.
			if valueCost(&c) > 0 || c.Spec.OrderSensitive() ||
				slices.ContainsFunc(c.Spec.StateTypes(), func(t schema.Type) bool { return t == schema.Bytea || t.List }) {
				return nil
			}
			plain = append(plain, c)
			continue
		}
		// These aggregates ignore NULLs and the order of their input.
		if !slices.Contains([]string{"count", "sum", "avg"}, c.Spec.Name) || plan.OrderClass(c.Args[0].Type()) == 0 {
			return nil
		}
		arg := c.Args[0]
		if c.Filter != nil {
			arg = &plan.Case{Whens: []plan.When{{Cond: c.Filter, Then: arg}}, Typ: arg.Type()}
		}
		if distinct != nil && !plan.SameExpr(distinct, arg) {
			return nil
		}
		distinct = arg
	}
	if distinct == nil {
		return nil
	}
	return &distinctSplit{d: d, final: m, keys: append(slices.Clone(keys), distinct), plain: plain}
}

// keyColumns returns the columns of s.keys.
func (s *distinctSplit) keyColumns() []plan.OutCol {
	n := s.final.Groups
	return append(s.final.Out[:n:n], plan.OutCol{Name: nameOf(s.keys[n]), Type: s.keys[n].Type()})
}

// placements returns the ways to run steps 2 to 4 over fine, the output of step 1.
func (s *distinctSplit) placements(fine *placement) (out []*placement) {
	d, n, refs := s.d, s.final.Groups, plan.ColumnRefs(fine.node)
	in := d.est.Cardinality(fine.node)
	var sets [][]int
	groups, pairs := costmodel.GroupCount(in, refs[:n]), in.Rows
	if s.final.GroupingSets != nil {
		groups, pairs = 0, 0
	}
	for i, set := range s.final.GroupingSets {
		sets = append(sets, append(slices.Clone(set), n))
		groups += costmodel.GroupCount(in, pick(refs, set))
		pairs += costmodel.GroupCount(in, pick(refs, sets[i]))
	}
	step2 := regroup(fine.node, refs[:n+1], sets, plan.MergingCalls(s.plain, refs[n+1:]))
	for _, p := range d.partitioned([]*placement{fine}, pick(refs, commonKeys(n+1, sets))) {
		// A partial Aggregate returns each group once, unless its states collect values.
		if p != fine || sets != nil {
			p = d.place(step2, pairs, p)
		}
		out = append(out, s.finish(p, groups)...)
	}
	return out
}

// finish runs steps 3 and 4 over p, the output of step 2.
func (s *distinctSplit) finish(p *placement, groups float64) (out []*placement) {
	d, final, refs := s.d, s.final, plan.ColumnRefs(p.node)
	keys := slices.Clone(refs[:final.Groups])
	if final.GroupingSets != nil {
		keys = append(keys, refs[len(refs)-1])
	}
	calls := plan.MergingCalls(s.plain, refs[final.Groups+1:])
	for i, c := range final.Aggs {
		if c.Spec.Distinct {
			calls = slices.Insert(calls, i, plan.AggCall{Spec: c.Spec.WithoutDistinct(), Args: []plan.Expr{refs[final.Groups]}})
		}
	}
	step3 := regroup(p.node, keys, nil, calls)
	partial := d.place(step3, d.partialGroups(p.rows, groups), p)
	m := &plan.MergeAgg{Input: step3, Groups: len(keys), Aggs: calls, Pushdown: plan.AllGroups(), Out: slices.Clone(step3.Out[:len(keys)])}
	for i := range calls {
		m.Out = append(m.Out, plan.OutCol{Name: final.Out[final.Groups+i].Name, Type: calls[i].Spec.ResultType()})
	}
	gathered := d.gather(partial)
	if slices.ContainsFunc(final.GroupingSets, func(set []int) bool { return len(set) == 0 }) {
		union := &plan.SetOp{Kind: plan.SetUnion, All: true, Out: step3.Out}
		gathered = d.place(union, gathered.rows, gathered, &placement{node: s.emptyGroups(step3)})
	} else {
		out = d.mergeOnServers(m, groups, []*placement{partial})
	}
	out = append(out, d.place(m, groups, gathered))
	if slices.Equal(m.Out, final.Out) && final.GroupingSets == nil {
		return out
	}
	return d.placeEach(restoreColumns(m, final), groups, out)
}

// emptyGroups returns a plan with the columns of step 3 and an empty group for each grouping set without
// keys. Such a set has a row even if the input has none.
func (s *distinctSplit) emptyGroups(step3 *plan.Aggregate) plan.Node {
	n, none := s.final.Groups, &plan.Values{Out: step3.Out}
	refs := plan.ColumnRefs(none)
	return numberAsKey(regroup(none, refs[:n], s.final.GroupingSets, plan.MergingCalls(step3.Aggs, refs[n+1:])))
}

// restoreColumns returns the projection from the columns of m, whose keys may end with the number of
// the grouping set, to those of final.
func restoreColumns(m, final *plan.MergeAgg) plan.Node {
	refs, n := plan.ColumnRefs(m), final.Groups
	exprs := slices.Concat(refs[:n], refs[m.Groups:], refs[n:m.Groups])[:len(final.Out)]
	for i, c := range final.Out {
		if exprs[i].Type() != c.Type { // Pinot's distinct count is an integer, and its count a bigint
			exprs[i] = &plan.Cast{Arg: exprs[i], Typ: c.Type}
		}
	}
	return &plan.Project{Input: m, Exprs: exprs, Out: final.Out}
}
