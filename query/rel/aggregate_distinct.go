package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/plan"
)

// distinctSets is the accumulator of an aggregate with DISTINCT that can spill. Spilling whole groups
// does not help if one group has too many values, as without GROUP BY. So distinctSets moves its
// pairs of group and value to hash partitions, and deduplicates one partition at a time in Final.
//
// Spill files that an error leaves open are closed with the query.
type distinctSets struct {
	agg.Evicter
	rt     *queryRuntime
	spec   *agg.Spec
	groups int
	// mergesValues makes Merge expect the aggregate's argument instead of a state.
	mergesValues bool
	parts        *spillPartitions // rows of group and arguments; nil until the sets spill
	ids          column.Vector
	present      []uint32
}

// canSpillSets reports whether distinctSets supports an aggregate. The result of an order-sensitive
// aggregate, such as array_agg, is as large as its set anyway.
func canSpillSets(spec *agg.Spec) bool { return spec.Distinct && !spec.OrderSensitive() }

// newAccumulator returns an accumulator on which only Final will be called, not State.
func (rt *queryRuntime) newAccumulator(spec *agg.Spec, mergesValues bool) accum.Accumulator {
	acc := spec.New()
	if !canSpillSets(spec) || !rt.CanSpill() {
		return acc
	}
	return &distinctSets{Evicter: acc.(agg.Evicter), rt: rt, spec: spec, mergesValues: mergesValues}
}

// Grow implements accum.Accumulator.
func (d *distinctSets) Grow(n int) {
	d.groups = max(d.groups, n)
	d.Evicter.Grow(n)
}

// mustSpill reports whether the sets should spill instead of growing for the given number of rows.
// Small sets stay in memory, because their partitions would need larger buffers.
func (d *distinctSets) mustSpill(rows int) bool {
	growth := d.Evicter.Growth(0, rows)
	return d.parts != nil || d.Entries() > 0 && d.Bytes()+growth > partitionCount*d.rt.BlockBytes() && d.rt.Mem.UnderPressure(growth)
}

// Growth implements accum.Grower.
func (d *distinctSets) Growth(groups, rows int) int64 {
	if d.mustSpill(rows) {
		rows = 0
	}
	return d.Evicter.Growth(groups, rows)
}

// Update implements accum.Accumulator.
func (d *distinctSets) Update(groups []uint32, n int, args []*column.Vector) error {
	if !d.mustSpill(n) {
		return d.Evicter.Update(groups, n, args)
	}
	if err := d.evict(); err != nil {
		return err
	}
	return d.write(groups, n, args)
}

// Merge implements accum.Accumulator.
func (d *distinctSets) Merge(groups []uint32, n int, states []*column.Vector) error {
	if d.mergesValues {
		return d.Update(groups, n, states)
	}
	if err := d.Evicter.Merge(groups, n, states); err != nil {
		return err
	}
	// The operator has not reserved what this call has added, and a state may hold any number of values.
	if d.mustSpill(d.Entries()) {
		return d.evict()
	}
	return nil
}

// evict moves the sets to the partitions.
func (d *distinctSets) evict() error {
	if d.parts == nil {
		d.parts = d.rt.NewSpillPartitions("aggregation", append([]schema.Type{schema.Int64}, d.spec.Args...), 0)
	}
	if d.Entries() == 0 {
		return nil
	}
	rows := min(batchRows, 1+d.rt.BlockBytes()*partitionCount*int64(d.Entries())/d.Bytes())
	return d.Evict(int(rows), func(groups []uint32, args []*column.Vector) error { return d.write(groups, len(groups), args) })
}

// write adds n rows to the partitions. Like the sets, it skips NULL.
func (d *distinctSets) write(groups []uint32, n int, args []*column.Vector) error {
	d.ids.Reset(schema.Int64)
	d.ids.Resize(n)
	d.present = d.present[:0]
	for i := range n {
		d.ids.Int64s[i] = int64(accum.Group(groups, i))
		if !args[0].IsNull(i) {
			d.present = append(d.present, uint32(i))
		}
	}
	cols := []*column.Vector{&d.ids}
	for _, v := range args {
		cols = append(cols, v.Slice(0, n))
	}
	if err := d.parts.AddSelected(&column.Batch{N: n, Cols: cols}, cols, d.present); err != nil {
		return err
	}
	return d.rt.Check()
}

// Final implements accum.Accumulator. It may be called only once.
func (d *distinctSets) Final(from, to int, dst *column.Vector) error {
	if d.parts == nil {
		return d.spec.Final(d.Evicter, from, to, dst, d.rt.Check)
	}
	if err := d.parts.Flush(); err != nil {
		return err
	}
	unique := &distinct{rt: d.rt, input: emptyOperator{}, types: d.parts.types, parts: d.parts}
	defer unique.Close()
	acc, held := d.spec.WithoutDistinct().New(), int64(0)
	defer func() { d.rt.Mem.Release(held) }()
	acc.Grow(d.groups)
	var groups []uint32
	err := drain(d.rt, unique, func(b *column.Batch, _ bool) error {
		groups = groups[:0]
		for _, id := range b.Cols[0].Int64s[:b.N] {
			groups = append(groups, uint32(id))
		}
		if err := acc.Update(groups, b.N, b.Cols[1:]); err != nil {
			return err
		}
		grown := acc.Bytes() - held
		held += grown
		return d.rt.Mem.Reserve(grown)
	})
	if err != nil {
		return err
	}
	return d.spec.WithoutDistinct().Final(acc, from, to, dst, d.rt.Check)
}

// valuesInsteadOfSets returns another input for n, in which each aggregate with DISTINCT has its
// argument instead of its state. The leaf adds these arguments to its group keys. A server cannot
// spill a set, but it can send its groups early. The result is nil if n has no such input.
func valuesInsteadOfSets(n *plan.MergeAgg) plan.Node {
	planned, ok := n.Input.(*plan.Leaf)
	if !ok || n.GroupingSets != nil || !slices.ContainsFunc(planned.Aggs, func(c plan.AggCall) bool { return canSpillSets(c.Spec) }) {
		return nil
	}
	w := walker{}
	if w.node(planned, 1); w.volatile { // the input must be safe to run twice
		return nil
	}
	leaf := *planned
	leaf.GroupBy, leaf.Aggs, leaf.OutNames, leaf.Limit = slices.Clone(planned.GroupBy), nil, nil, -1
	keyOf := make([]int, len(planned.Aggs))
	for i, c := range planned.Aggs {
		if !canSpillSets(c.Spec) {
			leaf.Aggs = append(leaf.Aggs, c)
			continue
		}
		if len(c.Args) != 1 {
			return nil
		}
		key := c.Args[0]
		if c.Filter != nil { // DISTINCT skips NULL
			key = &plan.Case{Whens: []plan.When{{Cond: c.Filter, Then: key}}, Typ: key.Type()}
		}
		if keyOf[i] = slices.IndexFunc(leaf.GroupBy, func(e plan.Expr) bool { return plan.SameExpr(e, key) }); keyOf[i] < 0 {
			keyOf[i], leaf.GroupBy = len(leaf.GroupBy), append(leaf.GroupBy, key)
		}
	}
	leaf.Out = plan.LeafColumns(&leaf)

	refs := plan.ColumnRefs(&leaf)
	p, states := &plan.Project{Input: &leaf, Exprs: slices.Clone(refs[:n.Groups])}, refs[len(leaf.GroupBy):]
	for i, c := range planned.Aggs {
		if canSpillSets(c.Spec) {
			p.Exprs = append(p.Exprs, refs[keyOf[i]])
			continue
		}
		width := len(c.Spec.StateTypes())
		p.Exprs, states = append(p.Exprs, states[:width]...), states[width:]
	}
	for _, e := range p.Exprs {
		p.Out = append(p.Out, plan.OutCol{Type: e.Type()})
	}
	return p
}
