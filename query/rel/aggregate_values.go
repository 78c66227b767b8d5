package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// spillingAccumulator wraps an accumulator that collects its input values (agg.Collector). Spilling
// whole groups does not help if one group has too many values, as without GROUP BY. So it moves the
// values to hash partitions. Final deduplicates them for an aggregate with DISTINCT, and sorts them
// for any other.
//
// Spill files that an error leaves open are closed with the query.
type spillingAccumulator struct {
	accum.Accumulator
	values agg.Collector
	rt     *queryRuntime
	spec   *agg.Spec
	parts  *spillPartitions // rows of the group and the evicted columns; nil until values spill
	empty  int64            // size of the accumulator after the last eviction, in bytes
}

// newAccumulator returns an accumulator on which only Final will be called, not State.
func (rt *queryRuntime) newAccumulator(spec *agg.Spec) accum.Accumulator {
	acc := spec.New()
	if values := agg.CollectorOf(acc); values != nil && rt.CanSpill() {
		return &spillingAccumulator{Accumulator: acc, values: values, rt: rt, spec: spec}
	}
	return acc
}

func (rt *queryRuntime) aggLimits() agg.Limits {
	return agg.Limits{Check: rt.Check, Memory: rt.Ctx.Memory}
}

// minSpillBytes returns the size up to which a state stays in memory, because its partitions would
// need larger buffers.
func (rt *queryRuntime) minSpillBytes() int64 { return partitionCount * rt.BlockBytes() }

// mustSpill reports whether the values should spill instead of taking more bytes than the operator
// has reserved. An eviction visits every group, so it waits until the values outweigh the groups.
func (s *spillingAccumulator) mustSpill(more int64) bool {
	return s.Bytes()-s.empty > max(s.rt.minSpillBytes(), s.empty) && (s.parts != nil || s.rt.Mem.UnderPressure(more))
}

// Growth implements accum.Grower.
func (s *spillingAccumulator) Growth(groups, rows int) int64 {
	if s.mustSpill(s.values.Growth(0, rows)) {
		rows = 0
	}
	return s.values.Growth(groups, rows)
}

// Entries implements accum.Grower.
func (s *spillingAccumulator) Entries() int { return s.values.Entries() }

// Update implements accum.Accumulator.
func (s *spillingAccumulator) Update(groups []uint32, n int, args []*column.Vector) error {
	return s.add(n, func() error { return agg.Update(s.Accumulator, groups, n, args, s.rt.aggLimits()) })
}

// Merge implements accum.Accumulator.
func (s *spillingAccumulator) Merge(groups []uint32, n int, states []*column.Vector) error {
	return s.add(n, func() error { return s.Accumulator.Merge(groups, n, states) })
}

// add calls f, which adds rows. It also spills afterwards if necessary, because a row that is a state
// or an array may hold any number of values.
func (s *spillingAccumulator) add(rows int, f func() error) error {
	if s.mustSpill(s.values.Growth(0, rows)) {
		if err := s.evict(); err != nil {
			return err
		}
	}
	before := s.Bytes()
	if err := f(); err != nil || !s.mustSpill(s.Bytes()-before) {
		return err
	}
	return s.evict()
}

// evict moves the values to the partitions.
func (s *spillingAccumulator) evict() error {
	rows := int64(batchRows)
	if n := int64(s.Entries()); n > 0 {
		rows = min(rows, 1+s.rt.minSpillBytes()*n/s.Bytes())
	}
	err := s.values.Evict(int(rows), func(groups []uint32, cols []*column.Vector) error {
		b := withGroups(groups, cols)
		if s.parts == nil {
			s.parts = s.rt.NewSpillPartitions("aggregation", vectorTypes(b.Cols), 0)
		}
		if err := s.parts.Add(b, b.Cols); err != nil {
			return err
		}
		return s.rt.Check()
	})
	s.empty = s.Bytes()
	return err
}

// Final implements accum.Accumulator. It may be called only once, and from must be 0.
func (s *spillingAccumulator) Final(from, to int, dst *column.Vector) error {
	if s.parts == nil {
		return s.spec.Final(s.Accumulator, from, to, dst, s.rt.aggLimits())
	}
	if err := s.evict(); err != nil {
		return err
	}
	if err := s.parts.Flush(); err != nil {
		return err
	}
	if sets, ok := s.values.(agg.SetCollector); ok {
		unique := &distinct{rt: s.rt, input: emptyOperator{}, types: s.parts.types, parts: s.parts}
		defer unique.Close()
		return s.rt.aggregateRows(sets.Plain(), unique, to, dst)
	}
	sorted := newAggregateSorter(s.rt, s.parts.types, []reduce.SortKey{{Col: 0}, {Col: 1}})
	defer sorted.Close()
	for part := s.parts.Take(); part != nil; part = s.parts.Take() {
		err := part.Open()
		if err == nil {
			err = drain(s.rt, part, func(b *column.Batch, _ bool) error { return sorted.addKeyed(b) })
		}
		if part.Close(); err != nil {
			return err
		}
	}
	return s.values.(agg.SortCollector).FinalSorted(sorted.Next, to, dst, s.rt.aggLimits())
}

// withGroups returns a batch whose first column is groups.
func withGroups(groups []uint32, cols []*column.Vector) *column.Batch {
	ids := column.New(schema.Int64, len(groups))
	for _, id := range groups {
		ids.Int64s = append(ids.Int64s, int64(id))
	}
	ids.N = len(groups)
	return &column.Batch{N: ids.N, Cols: append([]*column.Vector{ids}, cols...)}
}

// newAggregateSorter returns a sorter that gets its rows from addKeyed. The groups of the aggregation
// may keep the statement under memory pressure, which must not turn every batch into a run.
func newAggregateSorter(rt *queryRuntime, types []schema.Type, order []reduce.SortKey) *sorter {
	return &sorter{
		rt: rt, input: emptyOperator{}, width: len(types), types: types, order: order, limit: -1, buf: newBuffer(rt, types),
		minRunBytes: max(rt.minSpillBytes(), rt.Mem.share.Account.Limit()/partitionCount),
	}
}

// aggregateRows appends the results of groups 0..n-1 to dst. Each row starts with its group and the
// arguments of spec.
func (rt *queryRuntime) aggregateRows(spec *agg.Spec, rows operator, n int, dst *column.Vector) error {
	acc, held := rt.newAccumulator(spec), int64(0)
	defer func() { rt.Mem.Release(held) }()
	if err := rt.Mem.Check(accum.Growth(acc, 0, n, 0)); err != nil {
		return err
	}
	acc.Grow(n)
	var groups []uint32
	err := drain(rt, rows, func(b *column.Batch, _ bool) error {
		groups = groups[:0]
		for _, id := range b.Cols[0].Int64s[:b.N] {
			groups = append(groups, uint32(id))
		}
		if err := agg.Update(acc, groups, b.N, b.Cols[1:1+len(spec.Args)], rt.aggLimits()); err != nil {
			return err
		}
		grown := acc.Bytes() - held
		held += grown
		return rt.Mem.Reserve(grown)
	})
	if err != nil {
		return err
	}
	return spec.Final(acc, 0, n, dst, rt.aggLimits())
}

// hasGrowingResult reports whether the result of c is about as large as its input.
func hasGrowingResult(c plan.AggCall) bool { return c.Spec.OrderSensitive() }

func hasGrowingState(c plan.AggCall) bool { return c.Spec.CollectsValues() || hasGrowingResult(c) }

// aggregateRows returns a plan that is equivalent to n, but whose leaves return rows instead of
// states. A leaf can pass on its groups early, but it cannot spill states that grow. The result is nil if there is no
// such plan, or if it would not need less memory.
func aggregateRows(n *plan.MergeAgg) *plan.Aggregate {
	leaves := leavesOf(n.Input)
	mayBeLarge := func(c plan.AggCall) bool {
		return hasGrowingState(c) || n.Groups > 0 && slices.ContainsFunc(c.Spec.StateTypes(), kernel.IsVariable)
	}
	if leaves == nil || !slices.ContainsFunc(leaves[0].Aggs, mayBeLarge) {
		return nil
	}
	var outputs [][]plan.Expr // for each column of the rows, its expression in each leaf
	output := func(of func(*plan.Leaf) plan.Expr) plan.Expr {
		exprs := make([]plan.Expr, len(leaves))
		for i, l := range leaves {
			exprs[i] = of(l)
		}
		at := slices.IndexFunc(outputs, func(other []plan.Expr) bool { return slices.EqualFunc(other, exprs, plan.SameExpr) })
		if at < 0 {
			at, outputs = len(outputs), append(outputs, exprs)
		}
		return &plan.ColRef{Index: at, Typ: exprs[0].Type()}
	}
	out := &plan.Aggregate{GroupingSets: n.GroupingSets, NumberSets: n.NumberSets, Out: n.Out}
	for k := range n.Groups {
		out.GroupBy = append(out.GroupBy, output(func(l *plan.Leaf) plan.Expr { return l.GroupBy[k] }))
	}
	for i, c := range leaves[0].Aggs {
		call := plan.AggCall{Spec: c.Spec}
		for _, l := range leaves {
			if (l.Aggs[i].Filter == nil) != (c.Filter == nil) { // a constant filter was removed from one leaf
				return nil
			}
		}
		if c.Filter != nil {
			call.Filter = output(func(l *plan.Leaf) plan.Expr { return l.Aggs[i].Filter })
		}
		for k := range c.Args {
			call.Args = append(call.Args, output(func(l *plan.Leaf) plan.Expr {
				arg, filter := l.Aggs[i].Args[k], l.Aggs[i].Filter
				if filter == nil {
					return arg
				}
				// The argument may fail for a row that the filter rejects.
				return &plan.Case{Whens: []plan.When{{Cond: filter, Then: arg}}, Typ: arg.Type()}
			}))
		}
		out.Aggs = append(out.Aggs, call)
	}
	i := -1
	out.Input = replaceLeaves(n.Input, out.GroupBy, func(l *plan.Leaf) *plan.Leaf {
		i++
		rows := *l
		rows.Aggregate, rows.GroupBy, rows.Aggs, rows.Output, rows.OutNames, rows.Limit = false, nil, nil, nil, nil, -1
		for _, exprs := range outputs {
			rows.Output = append(rows.Output, exprs[i])
		}
		rows.Out = plan.LeafColumns(&rows)
		return &rows
	})
	return out
}

// replaceLeaves returns a copy of n in which f has replaced each of leavesOf(n), in that order. groupKeys
// are the columns of the new leaves that hold the group keys of the old ones.
func replaceLeaves(n plan.Node, groupKeys []plan.Expr, f func(*plan.Leaf) *plan.Leaf) plan.Node {
	switch n := n.(type) {
	case *plan.SetOp:
		left := replaceLeaves(n.Left, groupKeys, f)
		return &plan.SetOp{Kind: plan.SetUnion, All: true, Left: left, Right: replaceLeaves(n.Right, groupKeys, f), Out: left.Columns()}
	case *plan.Redistribute:
		out := *n
		out.Input = replaceLeaves(n.Input, groupKeys, f)
		out.Keys, out.Out = nil, out.Input.Columns()
		for _, key := range n.Keys {
			out.Keys = append(out.Keys, groupKeys[key.(*plan.ColRef).Index])
		}
		return &out
	}
	return f(n.(*plan.Leaf))
}

// leavesOf returns the leaves of n if it is a leaf or a UNION ALL of leaves, possibly behind exchanges, and
// otherwise nil.
func leavesOf(n plan.Node) []*plan.Leaf {
	switch n := n.(type) {
	case *plan.Leaf:
		return []*plan.Leaf{n}
	case *plan.Redistribute:
		return leavesOf(n.Input)
	case *plan.SetOp:
		if left, right := leavesOf(n.Left), leavesOf(n.Right); left != nil && right != nil && n.Kind == plan.SetUnion && n.All {
			return append(left, right...)
		}
	}
	return nil
}
