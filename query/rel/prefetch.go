package rel

import (
	"context"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

// prefetcher runs its input in a separate goroutine from the time it is opened, so that independent
// inputs execute concurrently. Its queue is unbounded until memory pressure applies backpressure.
type prefetcher struct {
	q  *query // the background goroutine's own copy of the query state; see query.fork
	op flow.Operator

	stop context.CancelFunc // cancels the background goroutine; nil if it is not running
	wg   sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond
	waiting []*column.Batch
	bytes   int64 // memory used by the batches in waiting
	done    bool
	err     error
}

// prefetch builds n, wrapped in a prefetcher if n is independent of the rest of the plan.
func (b *builder) prefetch(n plan.Node) (flow.Operator, error) {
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
	own := *q.Ctx
	f := &query{Runtime: flow.NewRuntime(&own, q.env.Spill), env: q.env, ctes: map[*plan.CTE]*cteState{}, top: q.top}
	q.forks = append(q.forks, f)
	return f
}

func (a *prefetcher) Open() error {
	a.Close()
	inner, stop := context.WithCancel(a.q.top)
	a.q.Ctx.Context, a.stop = inner, stop
	a.done, a.err = false, nil
	// sync.Cond does not observe cancellation, so explicitly wake the producer if it is blocked in
	// put.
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
		a.op.Close()
		a.q.Mem.Reserve(0) // returns the freed memory to the statement's account, which cannot fail
	}()
	if err := a.op.Open(); err != nil {
		return err
	}
	return flow.Drain(a.q.Runtime, a.op, func(b *column.Batch, owned bool) error {
		if !owned {
			b = reduce.Concat([]*column.Batch{b})
		}
		return a.put(b)
	})
}

// put enqueues b. Under memory pressure it blocks until the queue is empty.
func (a *prefetcher) put(b *column.Batch) error {
	n := flow.BatchBytes(b)
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.bytes > 0 && a.q.Mem.UnderPressure(n) && a.q.Ctx.Err() == nil {
		a.changed.Wait()
	}
	if err := a.q.Check(); err != nil {
		return err
	}
	if err := a.q.Ctx.Memory.Reserve(n); err != nil {
		return err
	}
	a.waiting, a.bytes = append(a.waiting, b), a.bytes+n
	a.changed.Broadcast()
	return nil
}

func (a *prefetcher) Next() (*column.Batch, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.waiting) == 0 && !a.done {
		a.changed.Wait()
	}
	if len(a.waiting) == 0 {
		return nil, a.err
	}
	b := a.waiting[0]
	n := flow.BatchBytes(b)
	a.waiting, a.bytes = a.waiting[1:], a.bytes-n
	a.q.Ctx.Memory.Release(n)
	a.changed.Broadcast()
	return b, nil
}

// Push implements flow.Pusher. It transfers ownership of each batch to emit.
func (a *prefetcher) Push(emit func(*column.Batch) error) error {
	for {
		b, err := a.Next()
		if err != nil || b == nil {
			return err
		}
		if err := emit(b); err != nil {
			return err
		}
	}
}

func (a *prefetcher) Close() {
	if a.stop == nil {
		return
	}
	a.stop()
	a.wg.Wait()
	a.q.Ctx.Memory.Release(a.bytes)
	a.stop, a.waiting, a.bytes = nil, nil, 0
}
