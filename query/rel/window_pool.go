package rel

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// windowPool evaluates sets of whole partitions on background workers, while the consumer reads
// earlier results. Results are returned in the order in which the sets were scheduled. A task never
// waits for the consumer, so no goroutine blocks if the consumer stops reading.
type windowPool struct {
	owner   *windows
	source  windowSource // supplies the input of each task; nil once exhausted
	workers []*windowWorker
	// The tasks numbered in [finished, started) are running or have unread results. Task i uses
	// worker i % len(workers).
	finished, started int
}

// windowSource divides the input of a window operator into sets of whole partitions.
type windowSource interface {
	// nextSet prepares the next set of partitions, or returns nil if there are no more. The
	// returned function runs on a worker's goroutine and finishes loading the set into dst, which
	// is initially empty.
	nextSet(dst *column.Batch) (load func(), err error)
}

// windowWorker has its own runtime and compiled expressions, and reuses its buffers between tasks.
type windowWorker struct {
	op      *windows // the worker's own copy of the window operator, created on first use
	input   column.Batch
	running sync.WaitGroup
	err     error
}

// poolSize returns the number of workers: one per core, and one whose results are being read.
func poolSize() int { return resource.Cores() + 1 }

func newWindowPool(owner *windows, source windowSource) *windowPool {
	return &windowPool{owner: owner, source: source, workers: make([]*windowWorker, poolSize())}
}

// parallelSafe reports whether worker goroutines can evaluate the window functions, which requires
// expressions that use no statement or session state. norm.LeafSafe alone would accept a session function
// with constant arguments, which remains in the plan if it could not be folded.
func (w *windows) parallelSafe() bool {
	return !slices.ContainsFunc(plan.NodeExprs(w.node), func(e plan.Expr) bool {
		return !norm.LeafSafe(e, w.rt.Ctx.Dialect) || plan.Contains(e, readsSession)
	})
}

// fork returns a copy of w without input for use on another goroutine.
func (w *windows) fork() (*windows, error) {
	f, err := newWindows(workerBuilder{w.rt.Fork()}, w.node)
	if err != nil {
		return nil, err
	}
	f.uses, f.partitioner, f.sorted = w.uses, &order.Partitioner{}, make([]column.Vector, len(w.types))
	return f, nil
}

// next returns the next batch of results, or nil.
func (p *windowPool) next() (*column.Batch, error) {
	for ; ; p.finished++ {
		for p.source != nil && p.started-p.finished < len(p.workers) {
			if err := p.startTask(); err != nil {
				return nil, err
			}
		}
		if p.finished == p.started {
			return nil, nil
		}
		w := p.workers[p.finished%len(p.workers)]
		if w.running.Wait(); w.err != nil {
			return nil, w.err
		}
		if out := w.op.out.Next(); out != nil {
			return out, nil
		}
	}
}

// startTask gives the next set of partitions to the idle worker.
func (p *windowPool) startTask() error {
	slot := p.started % len(p.workers)
	if p.workers[slot] == nil {
		p.workers[slot] = &windowWorker{}
	}
	w := p.workers[slot]
	p.owner.resetInput(&w.input)
	load, err := p.source.nextSet(&w.input)
	if load == nil || err != nil {
		p.source = nil
		return err
	}
	if w.op == nil {
		if w.op, err = p.owner.fork(); err != nil {
			return err
		}
	}
	p.started++
	safego.Go(&w.running, func() error { load(); return w.evaluate() }, func(err error) { w.err = err })
	return nil
}

// evaluate replaces the worker's results with those for its input. The source has checked that the
// input fits in memory.
func (w *windowWorker) evaluate() error {
	op := w.op
	op.free()
	if err := op.reserve(batchBytes(&w.input)); err != nil {
		return err
	}
	in := &column.Batch{N: w.input.N, Cols: slices.Clone(w.input.Cols)}
	if in.N > maxReusedRows {
		// Skewed keys have made this input too large to keep for reuse. Drop the reference, so that
		// each column can be garbage-collected as soon as its sorted copy exists.
		w.input = column.Batch{}
	}
	if err := op.compute(in); err != nil {
		return err
	}
	buffers := op.partitioner.Bytes()
	for i := range op.sorted {
		buffers += op.sorted[i].MemoryBytes()
	}
	return op.reserve(buffers)
}

// maxReusedRows is the largest task, in rows, whose buffers a worker keeps for its next task.
const maxReusedRows = 1 << 19

// close waits for the running tasks and releases the workers' memory. p may be nil.
func (p *windowPool) close() {
	if p == nil {
		return
	}
	for _, w := range p.workers {
		if w != nil && w.op != nil {
			w.running.Wait()
			w.op.free()
			_ = w.op.rt.Mem.Reserve(0) // updates the statement's account; releasing never fails
		}
	}
}
