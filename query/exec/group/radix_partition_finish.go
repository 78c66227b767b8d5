package group

import (
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/exec/pool"
)

// finishPartitions merges each partition across workers and emits its groups.
func (op *Operator) finishPartitions(sinks []*Sink, emit func(*column.Batch) error) error {
	inp := op.inp
	op.partitioned = true
	err := inp.Helpers.Parallel(len(sinks), len(sinks), func(_, i int) error {
		s := sinks[i]
		if err := s.closeSegment(); err != nil {
			return err
		}
		if s.partitioner == nil {
			s.partitioner = newPartitioner(s)
		}
		return s.partitioner.takeGroups()
	})
	if err != nil {
		return err
	}
	op.threshold = newTopNThreshold(inp.pushdown)
	out := serialEmitter{emit: emit, helpers: inp.Helpers}
	workers := make([]partitionWorker, len(sinks))
	var found atomic.Int64
	err = inp.Helpers.Parallel(numPartitions, len(sinks), func(worker, i int) error {
		if err := inp.Ctx.Canceled(); err != nil {
			return err
		}
		w := &workers[worker]
		if w.sink == nil {
			w.open(sinks[worker])
		}
		s, err := w.gather(sinks, i)
		if err != nil || s.table.n == 0 {
			return err
		}
		if op.counts != nil {
			found.Add(int64(s.table.countValues()))
			return nil
		}
		found.Add(int64(s.table.n))
		give := func(b *column.Batch) error { return out.send(worker, b) }
		if inp.pushdown != nil {
			return s.finishGroups(inp.pushdown, give)
		}
		return s.emit(give)
	})
	if err == nil && op.counts != nil {
		return op.emitCount(int(found.Load()), emit)
	}
	op.Found = int(found.Load() + op.passed.Load())
	return err
}

// partitionWorker finalizes partitions one at a time in a reused table, with its own memory share.
type partitionWorker struct {
	sink *Sink
	mem  pool.Share
}

func (w *partitionWorker) open(s *Sink) {
	w.mem = s.op.inp.Mem.Share()
	w.sink = &Sink{op: s.op, r: s.r, mem: &w.mem, table: s.table.cloneEmpty()}
}

// gather removes partition i from all sinks and merges its groups and buffered rows.
func (w *partitionWorker) gather(sinks []*Sink, i int) (*Sink, error) {
	base := w.sink
	base.clear()
	rows := 0
	for _, s := range sinks {
		rows += s.partitioner.parts[i].n
	}
	for _, s := range sinks {
		p := s.partitioner.parts[i]
		s.partitioner.parts[i] = partition{}
		if p.sink != nil {
			p.sink.parent = nil
			if base.table.n == 0 && p.sink.table.n > rows/2 {
				// base is still empty and this worker's table is large, so merge into that table
				// instead of copying it.
				p.sink.mem = &w.mem
				p.sink.table.borrow(w.sink.table)
				base = p.sink
			} else if err := base.merge(p.sink); err != nil {
				return nil, err
			}
		}
		if p.n == 0 {
			continue
		}
		if err := s.partitioner.foldInto(base, &p); err != nil {
			return nil, err
		}
	}
	return base, nil
}

// clear removes all groups, and keeps the capacity for slightly more than there were.
func (s *Sink) clear() {
	last := s.table.n
	s.table.clear()
	s.grown = 0
	if !s.reset() {
		s.aggs = nil
		for i := range s.op.Calls {
			s.aggs = append(s.aggs, s.newState(&s.op.Calls[i]))
		}
	}
	if last > 0 {
		s.growTo(last + last/8)
	}
}

// reset clears the sink's accumulators for reuse and reports whether it succeeded. Every aggregate
// must have an accumulator that implements accum.Resetter.
func (s *Sink) reset() bool {
	for _, a := range s.aggs {
		if _, ok := a.acc.(accum.Resetter); !ok {
			return false
		}
	}
	for _, a := range s.aggs {
		a.acc.(accum.Resetter).Reset()
	}
	return len(s.aggs) == len(s.op.Calls)
}

// serialEmitter serializes emit calls from several goroutines.
type serialEmitter struct {
	mu      sync.Mutex
	emit    func(*column.Batch) error
	helpers *pool.Helpers
}

// send emits b. A helper releases its pool token while it waits.
func (e *serialEmitter) send(worker int, b *column.Batch) error {
	f := func() error {
		e.mu.Lock()
		defer e.mu.Unlock()
		return e.emit(b)
	}
	if worker > 0 {
		return e.helpers.WithoutToken(f)
	}
	return f()
}
