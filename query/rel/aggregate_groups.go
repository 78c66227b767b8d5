package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// grouping is the groups of one grouping set and their accumulators.
type grouping struct {
	a            *aggregate
	set          []int
	table        *kernel.RowTable // group keys; unused for the empty set
	parts        *spillPartitions // input rows of the groups that did not fit in memory, or nil
	accs         []accum.Accumulator
	orderedInput []*sorter // input of each aggregate with ORDER BY: group, arguments, sort keys
	n            int
	grown        int
	held         int64 // this set's part of a.held
	ids          []uint32
	sub          []uint32
	cols         []*column.Vector // key columns of the current batch

	// inputBytes is what countInput has counted for each group, and largestInput is its maximum.
	inputBytes   []int64
	largestInput int64
}

func newGrouping(a *aggregate, set []int) *grouping {
	types := make([]schema.Type, len(set))
	for i, k := range set {
		types[i] = a.groupBy[k].Type()
	}
	g := &grouping{a: a, set: set, table: kernel.NewRowTable(types)}
	for i := range a.calls {
		c := &a.calls[i]
		var kept *sorter
		if c.order != nil {
			kept = newAggregateSorter(a.rt, append([]schema.Type{schema.Int64}, c.types...), c.order)
		}
		if a.partial {
			g.accs = append(g.accs, c.spec.New())
		} else {
			g.accs = append(g.accs, a.rt.newAccumulator(c.spec))
		}
		g.orderedInput = append(g.orderedInput, kept)
	}
	if len(set) == 0 {
		g.n, g.grown = 1, 1
		for _, acc := range g.accs {
			acc.Grow(1)
		}
	}
	return g
}

// hold sets the memory that is reserved for g to n bytes.
func (g *grouping) hold(n int64) error {
	grown := n - g.held
	g.held, g.a.held = n, g.a.held+grown
	return g.a.rt.Mem.Reserve(grown)
}

// growth returns an upper bound on the bytes that the hash table and the accumulators allocate when
// the given number of rows is added. It ignores small allocations.
func (g *grouping) growth(rows int) int64 {
	if len(g.set) == 0 {
		return g.stateGrowth(g.n, rows)
	}
	return g.table.Growth(rows) + g.stateGrowth(g.n+rows, rows)
}

// stateGrowth bounds the bytes that the accumulators allocate to hold the given number of groups and take more rows.
func (g *grouping) stateGrowth(groups, rows int) int64 {
	n, capacity := int64(0), 0
	if groups > g.grown {
		capacity = max(groups, 2*g.grown)
	}
	for _, a := range g.accs {
		n += accum.Growth(a, g.grown, capacity, rows)
	}
	return n
}

// resultBytes estimates what finish allocates.
func (g *grouping) resultBytes() int64 {
	n := 2 * reduce.NullKeyBytes(g.a.keyTypes(), g.set, g.n) // the concatenation of the sets copies them
	for i, a := range g.accs {
		t := g.a.calls[i].spec.ResultType()
		n += column.RowWidth(t) * int64(g.n)
		if kernel.IsVariable(t) {
			n += a.Bytes()
		}
		if g.orderedInput[i] != nil {
			n += sortBytes(g.orderedInput[i].buf.Batch)
		}
	}
	return n
}

func (g *grouping) free() {
	g.parts.Close()
	for _, k := range g.orderedInput {
		if k != nil {
			k.Close()
		}
	}
}

// add aggregates n input rows. It reserves memory after each accumulator, because a statement can have
// thousands, and growth knows nothing about their size before the first batch.
func (g *grouping) add(groups []*column.Vector, inputs []aggInput, n int) error {
	if err := g.admit(groups, n); err != nil {
		return err
	}
	grows := g.n > g.grown
	if grows {
		g.grown = max(g.n, 2*g.grown)
	}
	size := g.table.Bytes()
	for i, acc := range g.accs {
		if grows {
			acc.Grow(g.grown)
		}
		err := g.update(i, inputs[i], n)
		if size += acc.Bytes(); err == nil && size > g.held {
			err = g.hold(size)
		}
		if err != nil {
			return err
		}
	}
	if g.a.flushes && size > maxStateBytes {
		g.countInput(inputs)
	}
	return g.hold(size + 8*int64(cap(g.inputBytes)))
}

// admit assigns n rows to their groups, and fails if that would exceed the memory limit. It checks the aggregate states
// once the number of groups is known, because assuming one group per row would reject large states that do fit.
func (g *grouping) admit(groups []*column.Vector, n int) error {
	if g.a.spilling { // the rows of new groups go to disk, so the hash table does not grow
		g.assignGroups(groups, n)
		return nil
	}
	before := g.table.Bytes()
	if len(g.set) > 0 {
		if err := g.a.rt.Mem.Check(g.table.Growth(n)); err != nil {
			return err
		}
	}
	g.assignGroups(groups, n)
	return g.a.rt.Mem.Check(max(g.table.Bytes()-before, 0) + g.stateGrowth(g.n, n))
}

// update passes the input of a batch of n rows to aggregate i.
func (g *grouping) update(i int, in aggInput, n int) error {
	ids := g.ids
	if in.rows != nil {
		ids, n = g.pick(in.rows), len(in.rows)
	}
	switch {
	case n == 0:
		return nil
	case g.orderedInput[i] != nil:
		return g.orderedInput[i].addKeyed(withGroups(ids[:n], in.vecs))
	case g.a.calls[i].merges:
		for k, v := range in.vecs {
			in.vecs[k] = v.Flatten()
		}
		return agg.Merge(g.accs[i], ids, n, in.vecs, g.a.rt.aggLimits())
	}
	return agg.Update(g.accs[i], ids, n, in.vecs, g.a.rt.aggLimits())
}

// columns selects this set's keys from all grouping columns.
func (g *grouping) columns(groups []*column.Vector) []*column.Vector {
	g.cols = g.cols[:0]
	for _, k := range g.set {
		g.cols = append(g.cols, groups[k])
	}
	return g.cols
}

// assignGroups sets g.ids to the group index of each row, creating groups as needed.
func (g *grouping) assignGroups(groups []*column.Vector, n int) {
	g.ids = rowsOf(g.ids, n)
	if len(g.set) == 0 {
		clear(g.ids)
		return
	}
	g.table.Number(g.columns(groups), g.ids)
	g.n = g.table.Len()
}

// pick returns the group indexes of the given rows. The next call reuses the slice.
func (g *grouping) pick(rows []uint32) []uint32 {
	g.sub = g.sub[:0]
	for _, r := range rows {
		g.sub = append(g.sub, g.ids[r])
	}
	return g.sub
}

// finish returns the groups with their results, in the order of Aggregate.Out:
// all group columns, NULL for those outside the set, then the results.
func (g *grouping) finish() (*column.Batch, error) {
	out := reduce.SetRows(&column.Batch{N: g.n, Cols: g.table.Rows()}, g.a.keyTypes(), g.set)
	for i, acc := range g.accs {
		if g.orderedInput[i] != nil {
			v, err := g.replay(i)
			if err != nil {
				return nil, err
			}
			out.Cols = append(out.Cols, v)
			continue
		}
		if g.a.partial {
			states := g.a.calls[i].spec.NewStatesFor(g.a.rt.Ctx.Memory, g.n)
			if err := acc.State(0, g.n, states); err != nil {
				return nil, err
			}
			out.Cols = append(out.Cols, states...)
			continue
		}
		v := column.New(g.a.calls[i].spec.ResultType(), g.n)
		if err := g.a.calls[i].spec.Final(acc, 0, g.n, v, g.a.rt.aggLimits()); err != nil {
			return nil, err
		}
		out.Cols = append(out.Cols, v)
	}
	return out, nil
}

// replay returns the results of aggregate i, which has an ORDER BY.
func (g *grouping) replay(i int) (*column.Vector, error) {
	c, rows := &g.a.calls[i], operator(g.orderedInput[i])
	if c.spec.Distinct { // keep the first of each run of duplicates, and sort again by the call's keys alone
		sorted := newAggregateSorter(g.a.rt, g.orderedInput[i].types, c.order[len(c.distinctOn):])
		sorted.input = &sortedDistinct{rt: g.a.rt, input: rows, on: c.distinctOn}
		rows = sorted
	}
	defer rows.Close()
	v := column.New(c.spec.ResultType(), g.n)
	return v, g.a.rt.aggregateRows(c.spec.WithoutDistinct(), rows, g.n, v)
}
