package rel

import (
	"context"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// prefetcher runs its input in a separate goroutine from the time it is opened, so that independent
// inputs execute concurrently. Its queue is unbounded until memory pressure applies backpressure.
type prefetcher struct {
	q  *query // forked for the goroutine
	op operator

	stop context.CancelFunc // nil if not running
	wg   sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond
	waiting []*column.Batch
	bytes   int64 // size of waiting
	done    bool
	err     error
}

// prefetch builds n, wrapped in a prefetcher if n is independent of the rest of the plan.
func (b *builder) prefetch(n plan.Node) (operator, error) {
	if !b.independent(n) {
		return b.Build(n)
	}
	q := b.q.fork()
	op, err := (&builder{q: q}).Build(n)
	a := &prefetcher{q: q, op: op}
	a.changed = sync.NewCond(&a.mu)
	return a, err
}

// independent reports whether n contains a leaf and reads no outer rows or CTEs, whose state is
// confined to one goroutine. Catalog scans alone do not qualify: starting them early would prevent
// key pushdown.
func (b *builder) independent(n plan.Node) bool {
	if b.sub != nil || !containsLeaf(n) {
		return false
	}
	w := walker{}
	w.node(n, 1)
	return w.invariant() && len(w.ctes) == 0
}

func containsLeaf(n plan.Node) bool {
	if _, ok := n.(*plan.Leaf); ok {
		return true
	}
	return slices.ContainsFunc(n.Inputs(), containsLeaf)
}

// isBlocking reports whether n does substantial work before it returns its first row.
func isBlocking(n plan.Node) bool {
	switch n := n.(type) {
	case *plan.Leaf:
		return len(n.Joins) > 0 || n.Aggregate
	case *plan.MergeAgg, *plan.Aggregate, *plan.Join, *plan.Sort:
		return readsTable(n)
	}
	for _, in := range n.Inputs() {
		if isBlocking(in) {
			return true
		}
	}
	return false
}

// fork returns a query with a separate memory budget, for use by another goroutine.
func (q *query) fork() *query {
	own := *q.ctx
	f := &query{Runtime: NewRuntime(&own, q.env.Spill), env: q.env, ctes: map[*plan.CTE]*cteState{}, top: q.top}
	q.forks = append(q.forks, f)
	return f
}

func (a *prefetcher) open() error {
	a.close()
	inner, stop := context.WithCancel(a.q.top)
	a.q.ctx.Context, a.stop = inner, stop
	a.done, a.err = false, nil
	// sync.Cond does not observe cancellation, so wake a blocked put.
	context.AfterFunc(inner, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.changed.Broadcast()
	})
	safego.Go(&a.wg, a.run, func(err error) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.done, a.err = true, err
		a.changed.Broadcast()
	})
	return nil
}

func (a *prefetcher) run() error {
	defer func() {
		a.op.close()
		a.q.mem.reserve(0) // only releases memory, so it cannot fail
	}()
	if err := a.op.open(); err != nil {
		return err
	}
	return drain(a.q.Runtime, a.op, func(b *column.Batch, owned bool) error {
		if !owned {
			b = reduce.Concat([]*column.Batch{b})
		}
		return a.put(b)
	})
}

// put enqueues b. Under memory pressure it blocks until the queue is empty.
func (a *prefetcher) put(b *column.Batch) error {
	n := batchBytes(b)
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.bytes > 0 && a.q.mem.underPressure(n) && a.q.ctx.Err() == nil {
		a.changed.Wait()
	}
	if err := a.q.check(); err != nil {
		return err
	}
	if err := a.q.ctx.Memory.Reserve(n); err != nil {
		return err
	}
	a.waiting, a.bytes = append(a.waiting, b), a.bytes+n
	a.changed.Broadcast()
	return nil
}

func (a *prefetcher) next() (*column.Batch, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.waiting) == 0 && !a.done {
		a.changed.Wait()
	}
	if len(a.waiting) == 0 {
		return nil, a.err
	}
	b := a.waiting[0]
	n := batchBytes(b)
	a.waiting, a.bytes = a.waiting[1:], a.bytes-n
	a.q.ctx.Memory.Release(n)
	a.changed.Broadcast()
	return b, nil
}

// Push implements flow.Pusher: the batches belong to the receiver.
func (a *prefetcher) Push(emit func(*column.Batch) error) error {
	for {
		b, err := a.next()
		if err != nil || b == nil {
			return err
		}
		if err := emit(b); err != nil {
			return err
		}
	}
}

func (a *prefetcher) close() {
	if a.stop == nil {
		return
	}
	a.stop()
	a.wg.Wait()
	a.q.ctx.Memory.Release(a.bytes)
	a.stop, a.waiting, a.bytes = nil, nil, 0
}
