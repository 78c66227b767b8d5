package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// aggregate places an aggregation in one phase, which needs all rows of a group on one server, or in two.
func (d *distributor) aggregate(n *plan.Aggregate) []*placement {
	in := d.onServers(n.Input)
	if len(in) == 0 && !slices.ContainsFunc(n.Aggs, dependsOnOrder) {
		in = d.inAnyOrder(n.Input)
	}
	switch {
	case len(in) == 0:
		return nil
	case n.Partial:
		return []*placement{d.partial(n.Input, in[0], n.GroupBy, n.Aggs, n.Out)}
	}
	keys := pick(n.GroupBy, commonKeys(len(n.GroupBy), n.GroupingSets))
	complete := d.partitioned(in, slices.DeleteFunc(keys, func(k plan.Expr) bool { return !norm.LeafSafe(k, d.opt.Dialect) }))
	if slices.ContainsFunc(n.Aggs, func(c plan.AggCall) bool { return len(c.OrderBy) > 0 }) || len(n.GroupBy)+len(n.Aggs) == 0 {
		return d.placeEach(n, d.rows(n), complete)
	}
	partial := d.partial(n.Input, in[0], n.GroupBy, n.Aggs, n.Out)
	if partial.valuesCost == 0 && d.servers > 1 {
		// Do not shuffle rows that can be aggregated first. The number of groups is often overestimated, and
		// a few large groups would overload their servers. If there are hardly any duplicates, the partial
		// step finds out, and keeps its hash table small.
		complete = slices.DeleteFunc(complete, func(p *placement) bool { return !slices.Contains(in, p) })
	}
	out := d.placeEach(n, d.rows(n), complete)
	m := &plan.MergeAgg{Groups: len(n.GroupBy), Aggs: n.Aggs, GroupingSets: n.GroupingSets, NumberSets: n.NumberSets, Pushdown: plan.AllGroups(), Out: n.Out}
	out = append(out, d.place(spillingMerge(m, partial.node), d.rows(n), d.gather(partial)))
	out = append(out, d.mergeOnServers(m, d.rows(n), []*placement{partial})...)
	s := d.splitDistinct(m, partial, n.GroupBy, n.Aggs)
	if out = append(out, d.mergeOneGroup(m, partial, s == nil)...); s != nil {
		for _, p := range in {
			out = append(out, s.placements(d.partial(n.Input, p, s.keys, s.plain, s.keyColumns()))...)
		}
	}
	return out
}

// partial aggregates the rows that each server has. p is a placement of input, and cols begins with the
// columns of the keys.
func (d *distributor) partial(input plan.Node, p *placement, keys []plan.Expr, aggs []plan.AggCall, cols []plan.OutCol) *placement {
	a := &plan.Aggregate{Input: input, GroupBy: keys, Aggs: aggs, Partial: true, Out: slices.Concat(cols[:len(keys)], plan.StateColumns(aggs))}
	out := d.place(a, d.rows(a), p)
	if p.keyPositions(keys) == nil {
		out.node.(*plan.Aggregate).MayRepeat = true // a later step merges the groups of all servers
		d.estimatePartial(out, d.est.Cardinality(input), keys, aggs)
	}
	return out
}

func (d *distributor) mergeAgg(n *plan.MergeAgg) []*placement {
	in := d.onServers(n.Input)
	if len(in) > 0 && in[0].finished && n.GroupingSets == nil {
		return d.mergeFinished(n, *in[0])
	}
	out := d.mergeOnServers(n, d.rows(n), in)
	if len(in) == 0 {
		return out
	}
	var s *distinctSplit
	l, isLeaf := n.Input.(*plan.Leaf)
	// The split makes the distinct argument a key of the leaf, whose groups share one of its equal values.
	needsOwnValue := func(c plan.AggCall) bool {
		return c.Spec.Distinct && c.Spec.Name != "count" && slices.ContainsFunc(c.Args, plan.KeyHasVariants)
	}
	if isLeaf && !slices.ContainsFunc(l.Aggs, needsOwnValue) {
		s = d.splitDistinct(n, in[0], l.GroupBy, l.Aggs)
	}
	if out = append(out, d.mergeOneGroup(n, in[0], s == nil)...); s != nil {
		fine := *l
		fine.GroupBy, fine.Aggs, fine.OutNames = s.keys, s.plain, nil
		for _, c := range s.keyColumns() {
			fine.OutNames = append(fine.OutNames, c.Name)
		}
		fine.Out = plan.LeafColumns(&fine)
		for _, p := range d.leaf(&fine)[1:] {
			// A leaf collects distinct values in bitmaps, which is faster than grouping by them.
			p.cost += d.est.AfterJoins(l).Rows * lookupCost(0, p.rows*p.share) * p.share
			out = append(out, s.placements(p)...)
		}
	}
	return out
}

// mergeOnServers places the final aggregation m over partial groups, and ignores m.Input.
func (d *distributor) mergeOnServers(m *plan.MergeAgg, rows float64, partial []*placement) []*placement {
	if len(partial) == 0 {
		return nil
	}
	if len(commonKeys(m.Groups, m.GroupingSets)) == 0 {
		return d.mergeBySet(m, rows, partial[0])
	}
	refs := plan.ColumnRefs(partial[0].node)
	in := d.partitioned(partial, pick(refs, commonKeys(m.Groups, m.GroupingSets)))
	return d.placeEach(spillingMerge(m, partial[0].node), rows, in)
}

// spillingMerge returns an operator that computes m from the rows of partial, and can spill. A MergeAgg cannot
// spill grouping sets.
func spillingMerge(m *plan.MergeAgg, partial plan.Node) plan.Node {
	if m.GroupingSets == nil {
		return m
	}
	return m.AsAggregate(partial)
}

// mergeBySet places a final aggregation whose grouping sets have no common key. Each server computes the
// partial groups of every set, and these are shuffled with the number of their set as one more key. An
// aggregation without keys counts as one empty set, whose row thus ends up on exactly one server.
func (d *distributor) mergeBySet(m *plan.MergeAgg, rows float64, partial *placement) []*placement {
	if d.opt.Always && d.canSplitGroupingSets(m, partial) {
		return nil // one server would merge all values of a grand total
	}
	n, sets, refs := m.Groups, m.GroupingSets, plan.ColumnRefs(partial.node)
	if sets == nil {
		sets = [][]int{{}}
	}
	bySet := regroup(partial.node, refs[:n], sets, plan.MergingCalls(m.Aggs, refs[n:]))
	p := d.place(bySet, min(rows*d.servers, partial.rows*float64(len(sets))), partial)
	keyed := numberAsKey(bySet)
	p = d.place(keyed, p.rows, p)
	// The finest set keeps all repeated values and the coarsest none, so assume that half of them remain.
	p.valuesCost = (partial.valuesCost - partial.repeatedValuesCost/2) * float64(len(sets))
	p = d.shuffle(p, plan.ColumnRefs(keyed)[:n+1])
	if p.valuesCost > 0 {
		p.share = max(p.share, 1/float64(len(sets))) // one server merges all values of a grand total
	}
	merge := &plan.MergeAgg{Groups: n + 1, Aggs: m.Aggs, Pushdown: plan.AllGroups(), Out: slices.Concat(keyed.Out[:n+1], m.Out[n:n+len(m.Aggs)])}
	return []*placement{d.place(restoreColumns(merge, m), rows, d.place(merge, rows, p))}
}

// numberAsKey returns the projection of a that moves the number of the grouping set behind the other keys.
func numberAsKey(a *plan.Aggregate) *plan.Project {
	refs, n, last := plan.ColumnRefs(a), len(a.GroupBy), len(a.Out)-1
	return &plan.Project{Input: a, Exprs: slices.Concat(refs[:n], refs[last:], refs[n:last]), Out: slices.Concat(a.Out[:n], a.Out[last:], a.Out[n:last])}
}

// finishedRows returns the number of groups that servers send if they finalize them and apply m.Pushdown.
func (d *distributor) finishedRows(m *plan.MergeAgg) float64 {
	rows := d.rows(&plan.Filter{Input: m, Cond: m.Pushdown.Having})
	if m.Pushdown.Limit >= 0 {
		rows = min(rows, float64(m.Pushdown.Limit)*d.servers)
	}
	return rows
}

// finishedCost returns the cost of m on the broker if the servers finalize most groups of its leaf.
func (d *distributor) finishedCost(m *plan.MergeAgg) float64 {
	result, leaf := placement{node: m, rows: d.finishedRows(m), share: 1 / d.servers}, *d.placements(m.Input)[0]
	leaf.share = result.share
	return leaf.cost - leaf.gatherCost() + result.gatherCost() + d.spanningCost(&leaf)
}

// spanningShare is the assumed fraction of the collected values whose groups span servers, and must be merged.
const spanningShare = 0.1

func (d *distributor) spanningCost(leaf *placement) float64 {
	return leaf.valuesCost * spanningShare * (1 - 1/d.servers)
}

// mergeFinished places m in a stage if the servers finalize most groups of its leaf. These pass through m.
func (d *distributor) mergeFinished(m *plan.MergeAgg, leaf placement) (out []*placement) {
	leaf.rows = d.finishedRows(m)
	for _, in := range d.partitioned([]*placement{&leaf}, plan.ColumnRefs(leaf.node)[:m.Groups]) {
		p := d.place(m, leaf.rows, in)
		p.cost = in.cost + d.spanningCost(in)*in.share
		out = append(out, p)
	}
	return out
}

// regroup returns a partial aggregation of input, by the given columns. sets may be nil. Otherwise the
// last column has the number of the grouping set.
func regroup(input plan.Node, keys []plan.Expr, sets [][]int, aggs []plan.AggCall) *plan.Aggregate {
	a := &plan.Aggregate{Input: input, GroupBy: keys, Aggs: aggs, GroupingSets: sets, NumberSets: sets != nil, Partial: true}
	for _, k := range keys {
		a.Out = append(a.Out, plan.OutCol{Name: nameOf(k), Type: k.Type()})
	}
	if a.Out = append(a.Out, plan.StateColumns(aggs)...); a.NumberSets {
		a.Out = append(a.Out, plan.OutCol{Name: "grouping set", Type: schema.Int32})
	}
	return a
}

func nameOf(e plan.Expr) string {
	if c, ok := e.(*plan.ColRef); ok {
		return c.Name
	}
	return ""
}

// commonKeys returns those of n keys that are in all grouping sets.
func commonKeys(n int, sets [][]int) []int {
	return slices.DeleteFunc(firstColumns(n), func(k int) bool {
		return slices.ContainsFunc(sets, func(set []int) bool { return !slices.Contains(set, k) })
	})
}

// distinct partitions a Distinct so that equal rows reach the same server.
func (d *distributor) distinct(n *plan.Distinct) (out []*placement) {
	keys := n.On
	if keys == nil {
		keys = plan.ColumnRefs(n)
	}
	rows := costmodel.GroupCount(d.est.Cardinality(n.Input), keys)
	for _, p := range d.unordered(n) {
		out = append(out, d.place(n.Input, rows, d.gather(p))) // the broker restores the order
	}
	in := d.onServers(n.Input)
	if len(in) == 0 {
		return out
	}
	partial := d.place(n, d.partialGroups(in[0].rows, rows), in[0])
	if in[0].keyPositions(keys) == nil {
		partial.node.(*plan.Distinct).MayRepeat = true
	}
	out = d.placeEach(n, rows, slices.Concat(d.partitioned(in, keys), d.partitioned([]*placement{partial}, keys)))
	return append(out, d.place(n, rows, d.gather(partial)))
}

// dependsOnOrder reports whether a query may rely on a sorted subquery for the result of c.
func dependsOnOrder(c plan.AggCall) bool {
	return !slices.Contains([]string{"count", "sum", "avg", "min", "max"}, c.Spec.Name)
}

// unordered returns the placements on the servers of a DISTINCT ON with ORDER BY, possibly below filters
// and projections. Each server finds the first rows of its keys, so their overall order is lost.
func (d *distributor) unordered(n plan.Node) []*placement {
	if !d.serverSafe(n) || len(n.Columns()) == 0 {
		return nil
	}
	switch n := n.(type) {
	case *plan.Filter, *plan.Project:
		return d.placeEach(n, d.rows(n), slices.DeleteFunc(d.unordered(n.Inputs()[0]), func(p *placement) bool { return p.depth >= maxDepth }))
	case *plan.Distinct:
		if sort, ok := n.Input.(*plan.Sort); ok && n.On != nil && sort.Limit < 0 && d.serverSafe(sort) {
			return d.firstOfEachKey(n, sort)
		}
	}
	return nil
}

// firstOfEachKey places the DISTINCT ON n as a filter on row_number. Unlike its sort, a window need not order the
// keys, and works on cache-sized parts of its input.
func (d *distributor) firstOfEachKey(n *plan.Distinct, sort *plan.Sort) []*placement {
	order := slices.DeleteFunc(slices.Clone(sort.Keys), func(k plan.SortKey) bool { return positions([]plan.Expr{k.Expr}, n.On) != nil })
	first := topNPerPartition(sort.Input, n.On, order, 1)
	numbered := d.placeEach(first.Input, d.rows(n), d.partitioned(d.onServers(sort.Input), n.On))
	return d.placeEach(&plan.Project{Exprs: plan.ColumnRefs(n), Out: n.Columns()}, d.rows(n), d.placeEach(first, d.rows(n), numbered))
}
