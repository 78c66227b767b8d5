package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/reduce"
)

func (m *mergeAgg) nextDone() (*column.Batch, error) {
	if m.doneReturned < len(m.done) {
		m.doneReturned++
		return m.done[m.doneReturned-1], nil
	}
	if m.doneSpill == nil {
		return nil, nil
	}
	return m.doneSpill.Next()
}

// mergeOrSpill merges a batch of partial groups. Once memory runs short, it merges only the groups that
// are already in memory and spills the other rows to disk.
func (m *mergeAgg) mergeOrSpill(merger *partialMerger, b *column.Batch) error {
	growth := merger.growth(b.N)
	if m.parts == nil && m.held > 0 && merger.find != nil && m.rt.CanSpill() && m.level < maxSpillLevel && m.rt.Mem.UnderPressure(growth/2) {
		m.parts = m.rt.NewSpillPartitions("aggregation", m.types, m.level)
	}
	if m.parts != nil {
		known, others, err := merger.split(b)
		if err != nil {
			return err
		}
		if err := m.parts.AddSelected(b, b.Cols[:m.node.Groups], others); err != nil {
			return err
		}
		if len(known) == 0 {
			return nil
		}
		b = m.known.Take(m.rt, b, known)
	} else if err := m.rt.Mem.Check(growth); err != nil {
		return err
	}
	if err := merger.add(b); err != nil {
		return err
	}
	return m.reserve(merger.bytes() - m.held)
}

// bufferFinalized buffers a batch of finalized groups, spilling under memory pressure.
func (m *mergeAgg) bufferFinalized(b *column.Batch) error {
	n := batchBytes(b)
	if m.doneSpill == nil && len(m.done) > 0 && m.rt.CanSpill() && m.rt.Mem.UnderPressure(n) {
		var err error
		if m.doneSpill, err = m.rt.NewRowFile("aggregation", typesOf(m.node.Columns())); err != nil {
			return err
		}
	}
	if m.doneSpill != nil {
		return m.doneSpill.Add(b)
	}
	m.done = append(m.done, b)
	m.doneBytes += n
	return m.rt.Mem.Reserve(n)
}

// split separates the rows of existing groups from the rest.
func (p *partialMerger) split(b *column.Batch) (known, others []uint32, err error) {
	ids := make([]uint32, b.N)
	if err := p.find(b, ids); err != nil {
		return nil, nil, err
	}
	known, others = splitRows(ids)
	return known, others, nil
}

// splitRows returns the positions in ids that hold a group ID and those that hold NoRow.
func splitRows(ids []uint32) (known, others []uint32) {
	for i, id := range ids {
		if id == kernel.NoRow {
			others = append(others, uint32(i))
		} else {
			known = append(known, uint32(i))
		}
	}
	return known, others
}

// openSpilledPartition opens the next spilled partition and reports whether there was one.
func (a *aggregate) openSpilledPartition() (bool, error) {
	if a.copied != nil {
		return a.openNextSet()
	}
	for ; a.spilling && a.set < len(a.sets); a.set++ {
		in := a.grouped[a.set].parts.Take()
		if in == nil {
			continue
		}
		a.dropGroups()
		for _, g := range a.grouped {
			g.table, g.accs = nil, nil
		}
		return true, a.openRest(in)
	}
	return false, nil
}

// openNextSet starts to aggregate the copy of the input for the next grouping set, and reports whether there was one.
// The rows are sorted by the set's keys, for the reason that withClusteredInput gives.
func (a *aggregate) openNextSet() (bool, error) {
	if a.set == len(a.sets) {
		return false, nil
	}
	var in operator = &spoolScan{spool: a.copied}
	if set := a.sets[a.set]; len(set) > 0 {
		sorted := &sorter{rt: a.rt, input: in, limit: -1, width: len(a.inTypes), types: slices.Clone(a.inTypes)}
		for _, k := range set {
			sorted.keys, sorted.order = append(sorted.keys, a.groupBy[k]), append(sorted.order, reduce.SortKey{Col: len(sorted.types)})
			sorted.types = append(sorted.types, a.groupBy[k].Type())
		}
		in = sorted
	}
	err := a.openRest(in)
	a.set++
	return true, err
}

// openRest starts to aggregate spilled rows for the current grouping set.
func (a *aggregate) openRest(in operator) error {
	a.rest = &aggregate{rt: a.rt, sources: sources{input: in}, groupBy: a.groupBy, calls: a.calls, sets: a.sets[a.set : a.set+1],
		number: a.number, first: a.first + a.set, partial: a.partial, types: a.types, inTypes: a.inTypes, level: a.level + 1}
	return a.rest.Open()
}

// add aggregates a batch into every grouping set. It switches to spilling to disk if the hash
// tables would grow under memory pressure.
func (a *aggregate) add(b *column.Batch) error {
	if a.flushes {
		// Leave memory to encode the states.
		if slices.ContainsFunc(a.grouped, (*grouping).hasLargeGroup) || a.held > a.rt.minSpillBytes() && a.rt.Mem.UnderPressure(2*a.held) {
			if err := a.flush(); err != nil {
				return err
			}
		}
	} else if !a.spilling && a.held > 0 && a.rt.CanSpill() && a.level < maxSpillLevel && len(a.groupBy) > 0 {
		more := int64(0)
		for _, g := range a.grouped {
			// Growing a hash table doubles its arrays and frees the old ones, so only half of the
			// allocation is a net increase. Also leave memory for the final results.
			more += g.growth(b.N)/2 + g.resultBytes()
			// A sorter that has spilled relieves the pressure, but the results may be as large as its rows.
			a.spilling = a.spilling || slices.ContainsFunc(g.orderedInput, func(s *sorter) bool { return s != nil && len(s.runs) > 0 })
		}
		a.spilling = a.spilling || a.rt.Mem.UnderPressure(more)
	}
	if a.copied != nil {
		if err := a.copied.Add(b); err != nil {
			if a.spilling || sqlerr.Code(err) != sqlerr.DiskFull {
				return err
			}
			a.dropCopy() // the groups may never need it
		}
	}
	switch {
	case !a.spilling:
		return a.fold(b, a.grouped)
	case a.copied != nil:
		a.freeGroupings()
		return nil
	default:
		return a.addOrSpill(b)
	}
}

// maxStateBytes keeps a batch of groups below the 64 MiB of a message between servers. A larger batch is
// divided. A group has at most that many bytes before countInput starts to count, and about as many after.
const maxStateBytes = 16 << 20

// countInput adds the size of the arguments of the current batch to their groups. An encoded state is
// not much larger than its input.
func (g *grouping) countInput(inputs []aggInput) {
	g.inputBytes = accum.Extend(g.inputBytes, g.n)
	for _, in := range inputs {
		ids := g.ids
		if in.rows != nil {
			ids = g.pick(in.rows)
		}
		for _, v := range in.vecs {
			for i, id := range ids {
				g.inputBytes[id] += rangeBytes(v, i, i+1)
				g.largestInput = max(g.largestInput, g.inputBytes[id])
			}
		}
	}
}

func (g *grouping) hasLargeGroup() bool { return g.largestInput > maxStateBytes }

// flush moves the states of all groups to a.flushed.
func (a *aggregate) flush() (err error) {
	if a.flushed == nil {
		if a.flushed, err = a.rt.NewRowFile("aggregation", a.types); err != nil {
			return err
		}
	}
	if err := a.finish(); err != nil {
		return err
	}
	states := a.out
	a.dropGroups()
	a.newGroupings()
	// The file returns batches as large as those it was given, and each must fit in a message between servers.
	for b := states.Next(); b != nil && err == nil; b = states.Next() {
		err = a.flushed.Add(b)
	}
	return err
}

// addOrSpill aggregates the rows of existing groups and spills the rest.
func (a *aggregate) addOrSpill(b *column.Batch) error {
	for i, g := range a.grouped {
		if len(g.set) == 0 {
			if err := a.fold(b, a.grouped[i:i+1]); err != nil {
				return err
			}
			continue
		}
		// Re-evaluate the keys for each grouping set, because the call of fold below overwrites the
		// vectors that evalAll returned.
		groups, err := evalAll(a.rt.Ctx, a.groupBy, b)
		if err != nil {
			return err
		}
		ids := make([]uint32, b.N)
		g.table.Find(g.columns(groups), ids)
		known, others := splitRows(ids)
		if g.parts == nil {
			g.parts = a.rt.NewSpillPartitions("aggregation", a.inTypes, a.level)
		}
		if err := g.parts.AddSelected(b, g.cols, others); err != nil {
			return err
		}
		if len(known) > 0 {
			if err := a.fold(a.known.Take(a.rt, b, known), a.grouped[i:i+1]); err != nil {
				return err
			}
		}
	}
	return a.rt.Check()
}
