package group

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
)

// The consumer of partial states merges them anyway, so a group may be emitted more than once.
// Under memory pressure, a worker therefore flushes its groups and starts with an empty table.

// canFlush reports whether groups may be emitted before the scan ends.
func (op *Operator) canFlush() bool {
	return op.inp.pushdown == nil && op.plan.kind != tableSingle
}

// denseExceedsQuota reports whether the plan is a dense table that may not fit in a worker's share of the
// memory limit. It counts only the slots and the fixed part of the aggregate states.
func (op *Operator) denseExceedsQuota() bool {
	const sampleGroups = 16
	p, limit := op.plan, op.inp.Mem.Limit
	// A hash table would not be smaller than a dense table that one chunk can fill.
	if limit == 0 || !p.isDense() || p.size <= scan.ChunkRows {
		return false
	}
	var groupBytes int64
	for i := range op.Calls {
		acc := op.Calls[i].Call.Spec.New()
		empty := acc.Bytes()
		acc.Grow(sampleGroups)
		groupBytes += (acc.Bytes() - empty) / sampleGroups
	}
	need := int64(p.size) * groupBytes
	if p.kind == tableDense || !op.inp.countable() {
		// The states and keys grow by doubling, and the old ones exist until they have been copied.
		need = 3 * int64(min(float64(p.size), op.rows)) * (groupBytes + 8)
	}
	quota := limit / int64(op.inp.maxWorkers())
	return 4*int64(p.size)+need > quota-quota/4
}

// SetWorker tells the sink which goroutine runs it, so that the sink can give up its CPU slot while
// it blocks on output. helper is true for a goroutine from pool.Helpers. turn is the goroutine's
// CPU scheduler handle, or nil after the scan.
func (s *Sink) SetWorker(helper bool, turn *resource.Worker) { s.helper, s.turn = helper, turn }

// maybeFlush flushes before a chunk is added if the worker would exceed its quota, or if the leaf
// is under memory pressure and the worker holds a large share.
func (s *Sink) maybeFlush(rows int) error {
	if !s.op.canFlush() || s.op.plan.isDense() && !s.hasGrown() {
		return nil
	}
	m := &s.op.inp.Mem
	if err := s.updateMemory(); err != nil {
		return s.flushOnOOM(err)
	}
	if s.outgrowsQuota(rows) || m.UnderPressure() && s.mem.Held()*int64(4*s.op.inp.maxWorkers()) >= m.Used() {
		return s.flush()
	}
	return nil
}

// hasGrown reports whether a flush would free enough memory. Without this check, a dense table that is
// large even when empty would be flushed after every chunk.
func (s *Sink) hasGrown() bool {
	return s.mem.Held()-s.emptyBytes > max(s.emptyBytes/8, s.op.workerQuota()/16, pool.MinReserve)
}

// workerQuota returns each worker's share of the memory limit, or 0 if there is no limit. A worker
// can flush only its own groups, so without quotas it would fail once the other workers had used up
// the limit. One share is reserved for a worker that has not started yet.
func (op *Operator) workerQuota() int64 {
	return op.limit / min(op.sinks.Load()+1, int64(op.inp.maxWorkers()))
}

// flushedPairBytes is the memory that a flush needs to decode a collected code: a word in an array that is
// two thirds full, and the reservation for doubling that array.
const flushedPairBytes = 24

// outgrowsQuota reports whether the worker must flush now, because after adding the given number of
// new groups it might lack the memory to flush within its quota.
func (s *Sink) outgrowsQuota(rows int) bool {
	quota, held := s.op.workerQuota(), s.mem.Held()
	switch {
	case quota == 0 || held < quota/16:
		return false
	case s.partitioner != nil:
		// With radix partitioning, memory grows one small partition at a time, so checking the
		// current usage suffices. A flush must first aggregate the buffered rows, so leave half of
		// the quota for that.
		return held > quota/2 && held-s.partitioner.bufferedBytes() > quota/8
	}
	need := held + s.table.growth(rows) + s.growth(rows)
	for _, a := range s.aggs {
		if a.codes != nil && (a.codes.mode == collectPairs || a.codes.mode == collectSets) {
			decoded := a.codes.sparseCodes() + rows
			if a.encodesSets() { // one group at a time
				decoded = min(decoded, a.codes.size)
			}
			need += flushedPairBytes * int64(decoded)
		}
	}
	groups := s.table.n + rows
	if s.op.plan.isDense() {
		groups = min(groups, s.op.plan.size)
	}
	if groups > s.grown {
		need += s.groupGrowth(2 * groups)
	}
	return s.table.n > 0 && need > quota-quota/8
}

// flushOnOOM recovers from an out-of-memory error by flushing, if possible. Otherwise it returns
// the error.
func (s *Sink) flushOnOOM(err error) error {
	if err == nil || !s.op.canFlush() || s.table.n == 0 || sqlerr.Code(err) != sqlerr.OutOfMemory {
		return err
	}
	return s.flush()
}

// flushAll flushes the sinks one by one without merging them.
func flushAll(sinks []scan.Sink) error {
	for _, s := range sinks {
		if err := s.(*Sink).flush(); err != nil {
			return err
		}
	}
	return nil
}

func (s *Sink) flush() error {
	seg := s.seg
	// After an out-of-memory error, the table may have groups without accumulator states. Drop
	// them, because the chunk that created them will be retried.
	s.table.n = min(s.table.n, s.grown)
	s.applyRowCounts()
	if err := s.closeSegment(); err != nil {
		return err
	}
	if pt := s.partitioner; pt != nil {
		for i := range pt.parts {
			if err := pt.fold(&pt.parts[i]); err != nil {
				return err
			}
			if part := pt.parts[i].sink; part != nil {
				if err := part.emit(s.send); err != nil {
					return err
				}
			}
			pt.parts[i].sink = nil
		}
		pt.buffered, pt.nextCheck = 0, memoryCheckRows
	}
	if err := s.emit(s.send); err != nil {
		return err
	}
	s.table.reset()
	s.grown = 0
	for _, a := range s.aggs {
		a.restart(s.op.plan)
	}
	if err := s.grow(); err != nil { // a tableSlots has all of its groups from the start
		return err
	}
	if err := s.updateMemory(); err != nil || seg == nil {
		return err
	}
	return s.Open(seg)
}

// send emits b. While emit blocks, the worker releases its CPU slot and its helper token, so that
// other queries can run.
func (s *Sink) send(b *column.Batch) error {
	op := s.op
	send := func() error {
		op.emitMu.Lock()
		defer op.emitMu.Unlock()
		return op.emit(b)
	}
	if s.turn == nil {
		return send()
	}
	return s.turn.RunBlocking(func() error {
		if s.helper {
			return op.inp.Helpers.WithoutToken(send)
		}
		return send()
	})
}
