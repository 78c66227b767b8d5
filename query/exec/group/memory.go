package group

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Memory usage is updated after each block, but tables grow geometrically. Growth is therefore
// reserved in advance, so that a query fails at its limit instead of at a multiple of it.

// reserve reserves n bytes before they are allocated.
func (s *Sink) reserve(n int64) error {
	if n < pool.MinReserve {
		return nil
	}
	if s.parent != nil {
		return s.parent.reserve(n)
	}
	return s.mem.Set(s.Bytes() + n)
}

// updateMemory sets the reservation to the sink's current size.
func (s *Sink) updateMemory() error {
	s.unreserved = 0
	return s.mem.Set(s.Bytes())
}

// maxUnreservedBytes is how much the accumulators may grow before the reservation follows. Less growth is reserved
// between chunks, when the sink can still flush if it does not fit.
const maxUnreservedBytes = 16 << 20

// updateEach calls update for each aggregate. Their growth cannot be predicted if a row is a long string or array,
// and a statement can have thousands of aggregates that each copy it.
func (s *Sink) updateEach(update func(i int, a *aggState) error) error {
	owner := cmp.Or(s.parent, s)
	for i, a := range s.aggs {
		if owner.unreserved > maxUnreservedBytes {
			if err := owner.updateMemory(); err != nil {
				return err
			}
		}
		before := a.bytes()
		if err := update(i, a); err != nil {
			return err
		}
		owner.unreserved += a.bytes() - before
	}
	return nil
}

func (s *Sink) newState(call *Call) *aggState {
	a := newAggState(s.op.inp, call, s.op.plan)
	a.reserve = s.reserve
	return a
}

// growth bounds the bytes that the aggregates allocate for the given number of new rows.
func (s *Sink) growth(rows int) int64 {
	n := int64(0)
	for _, a := range s.aggs {
		n += a.growth(s.grown, rows)
	}
	return n
}

// groupGrowth bounds the bytes allocated by growing the accumulators to the given capacity.
func (s *Sink) groupGrowth(groups int) int64 {
	n := int64(0)
	for _, a := range s.aggs {
		n += accum.Growth(a.acc, max(s.grown, a.retained), groups, 0)
		if a.codes != nil && a.codes.mode == collectSets {
			n += accum.ExtendGrowth(cap(a.codes.sets.sets), groups, sliceHeaderBytes)
		}
	}
	return n
}

func (a *aggState) growth(had, rows int) int64 {
	switch {
	case a.codes != nil:
		return a.codes.growth(rows)
	case a.distinct != nil:
		return a.distinct.growth(rows)
	}
	return accum.Growth(a.acc, had, 0, rows)
}

// mergeGrowth returns an upper bound on the bytes allocated by merging another worker's groups.
func (a *aggState) mergeGrowth(o *aggState) int64 {
	n := accum.MergeGrowth(a.acc, o.acc)
	if a.codes != nil {
		n += a.codes.mergeGrowth(o.codes)
	}
	return n
}

func (c *codeCollector) mergeGrowth(o *codeCollector) int64 {
	switch {
	case c.mode == collectSets:
		return c.sets.growth(o.pairs.Len()) + 2*o.bytes()
	case o.mode == collectSets && c.isClustered():
		return c.pairs.Growth(o.sets.n)
	case o.mode == collectSets:
		return c.bytesAsSets(0) + 2*o.bytes()
	case c.mode == collectPairs:
		return min(c.pairs.Growth(o.pairs.Len()), 3*o.pairs.Bytes())
	}
	return 0
}

// bytesAsSets bounds the size of the codeSets for c.pairs and the given number of further codes.
func (c *codeCollector) bytesAsSets(codes int) int64 {
	return int64(c.size)/7 + int64(c.groups)*sliceHeaderBytes + int64(c.pairs.Len()+codes)*4*firstListCodes
}

func (c *codeCollector) growth(rows int) int64 {
	switch {
	case c.mode == collectSets:
		return c.sets.growth(rows)
	case c.prefersSets():
		return c.bytesAsSets(rows)
	case c.mode == collectPairs:
		return c.pairs.Growth(rows)
	}
	return 0
}

func (c *idCollector) growth(rows int) int64 {
	if c.width > 0 {
		return 0
	}
	return c.pairs.Growth(rows)
}

// growth returns an upper bound on the bytes allocated if each of the given number of rows creates
// a group.
func (t *groupTable) growth(rows int) int64 {
	n := int64(0)
	switch t.p.kind {
	case tableSingle, tableSlots:
		return 0
	case tableDirect:
		if size := t.directSlots() + t.newValues(rows); size > len(t.slots) {
			n += 4 * int64(max(size, 2*len(t.slots)))
		}
	case tablePacked:
		n += t.hash.growth(rows)
	case tableWide:
		n += t.wide.growth(rows)
	}
	for _, k := range t.keys {
		if k.k.kind == keyLazy {
			n += k.dict.Growth(rows)
		}
	}
	return n + 8*pushGrowth(len(t.words), cap(t.words), rows*t.p.width)
}

// openBytes returns an upper bound on the bytes that the table allocates when it switches to a
// segment.
func (t *groupTable) openBytes(seg *scan.Segment) int64 {
	n := int64(0)
	for _, k := range t.keys {
		n += k.openBytes(seg)
	}
	return n
}

// absorbBytes returns the size of the mappings needed to merge t into another table.
func (t *groupTable) absorbBytes() int64 {
	n := 4 * int64(t.n)
	for _, k := range t.keys {
		if k.k.kind == keyLazy {
			n += 4 * int64(k.dict.Size())
		}
	}
	return n
}

// newValues returns an upper bound on the values that the given number of rows can add to the
// dictionary of a single key.
func (t *groupTable) newValues(rows int) int {
	if t.keys[0].k.kind == keyLazy {
		return rows
	}
	return 0
}

func (t *wordTable) growth(keys int) int64 { return halfFull(t.n+keys, len(t.slots)) * 16 }

func (t *wideTable) growth(keys int) int64 { return halfFull(t.n+keys, len(t.slots)) * 8 }

// halfFull returns the slot count that keeps the load factor below 50%, or 0 if size suffices.
func halfFull(keys, size int) int64 {
	grown := size
	for keys*2 >= grown {
		grown *= growth(grown)
	}
	if grown == size {
		return 0
	}
	return int64(grown)
}

// pushGrowth bounds the number of elements that push allocates to append more elements to a slice
// of the given length and capacity.
func pushGrowth(length, capacity, more int) int64 {
	if length+more <= capacity {
		return 0
	}
	return int64(max(2*capacity, length+more))
}

// planBytes returns the initial memory of a sink.
func (op *Operator) planBytes() int64 {
	n := int64(0)
	if op.plan.kind != tableDirect {
		n += 4 * int64(op.plan.size)
	}
	for i := range op.Calls {
		if space := op.Calls[i].space; space != nil {
			n += space.planBytes(op.plan)
		}
	}
	return n
}

// planBytes returns the bytes that a codeCollector allocates up front for its bitmap of (group,
// code) pairs, or 0 if the bitmap's size is unknown or too large.
func (s *codeSpace) planBytes(p *tablePlan) int64 {
	if p.kind == tableSingle {
		return int64(s.size) / 8
	}
	if s.fitsBitmap(p) {
		return int64(p.maxGroups()*s.size) / 8
	}
	return 0
}

// columnBytes estimates the size of output column i for all groups.
func (s *Sink) columnBytes(i int) int64 {
	if i >= len(s.op.Outs) {
		return s.resultBytes(s.aggs[i-len(s.op.Outs)])
	}
	out := &s.op.Outs[i]
	if out.Key >= 0 {
		return s.keyBytes(out.Key)
	}
	n := (column.RowWidth(out.expr.Type()) + 4) * int64(s.table.n)
	for _, c := range out.cols {
		if k, ok := s.op.keyOf[c]; ok {
			n += s.keyBytes(k)
		} else {
			n += s.op.sides.bytes(c) * int64(s.table.n)
		}
	}
	return n
}

// resultBytes estimates the size of an aggregate's final values.
func (s *Sink) resultBytes(a *aggState) int64 {
	t := a.call.Call.Spec.ResultType()
	n := column.RowWidth(t) * int64(s.table.n)
	if kernel.IsVariable(t) {
		n += a.acc.Bytes()
	}
	if a.codes != nil {
		n += 8 * int64(s.table.n)
	}
	return n
}

// keyBytes estimates the memory needed to output GROUP BY key i: a decoded value and a 4-byte index
// for each group.
func (s *Sink) keyBytes(i int) int64 {
	k := s.table.keys[i]
	n := (column.RowWidth(s.op.Keys[i].Type) + 4) * int64(s.table.n)
	if k.dict != nil {
		n += k.dict.CopyBytes(s.table.n)
	}
	return n
}

// stateBytes limits the total size of the aggregate states in one emitted batch.
const stateBytes = 16 << 20

// statesPerBatch returns the number of groups per state batch and the estimated bytes needed to
// build one.
func (s *Sink) statesPerBatch() (groups int, size int64) {
	var fixed int64
	for _, a := range s.aggs {
		if size += 2 * a.acc.Bytes(); a.encodesSets() {
			states, buffers := a.codes.encodedBytes(s.table.n)
			size, fixed = size+states, fixed+buffers
		}
	}
	groups = emitGroups
	most := int64(stateBytes)
	if quota := s.op.workerQuota(); quota > 0 {
		most = min(most, quota/16)
	}
	if size > most && s.table.n > 0 {
		groups = max(1, min(groups, int(int64(s.table.n)*most/size)))
	}
	return groups, fixed + size/int64(max(s.table.n, 1))*int64(min(groups, s.table.n))
}
