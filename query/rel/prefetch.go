package rel

import (
	"context"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// prefetcher runs its input in a separate goroutine from the time it is opened, so that independent
// inputs execute concurrently. Its queue is unbounded until memory pressure applies backpressure.
type prefetcher struct {
	q  *query // the background goroutine's own copy of the query state; see query.fork
	op operator

	stop context.CancelFunc // cancels the background goroutine; nil if it is not running
	wg   sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond
	waiting []*column.Batch
	bytes   int64 // memory used by the batches in waiting
	done    bool
	err     error
}

// maxPrefetchers limits the inputs of a query that run concurrently. A UNION ALL can have thousands of branches, each of
// which would take memory and threads on the servers.
const maxPrefetchers = 32

// prefetch builds n, wrapped in a prefetcher if n is independent of the rest of the plan. A stage
// prefetches nothing, because it must read its ports in sequence.
func (b *builder) prefetch(n plan.Node) (operator, error) {
	if len(b.q.env.Ports) > 0 || b.q.prefetchers.Load() >= maxPrefetchers || !b.independent(n) {
		return b.Build(n)
	}
	b.q.prefetchers.Add(1)
	q := b.q.fork()
	op, err := (&builder{q: q}).Build(n)
	p := &prefetcher{q: q, op: op}
	p.changed = sync.NewCond(&p.mu)
	return p, err
}

// independent reports whether n contains a leaf and reads no outer rows, CTEs or session state, which
// are confined to one goroutine. Reading a session's settings while set_config changes them would
// end the process.
func (b *builder) independent(n plan.Node) bool {
	if b.sub != nil || !containsLeaf(n) {
		return false
	}
	w := walker{}
	w.node(n, 1)
	return w.invariant() && !w.session && len(w.ctes) == 0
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
	f := &query{queryRuntime: newQueryRuntime(forkContext(q.Ctx), q.env.Spill), env: q.env, ctes: map[*plan.CTE]*cteState{}, top: q.top, statesOnly: q.statesOnly}
	q.forks, f.prefetchers = append(q.forks, f), q.prefetchers
	return f
}

func (p *prefetcher) Open() error {
	p.Close()
	inner, stop := context.WithCancel(p.q.top)
	p.q.Ctx.Context, p.stop = inner, stop
	p.done, p.err = false, nil
	// sync.Cond does not observe cancellation, so explicitly wake the producer if it is blocked in
	// put.
	context.AfterFunc(inner, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.changed.Broadcast()
	})
	safego.Go(&p.wg, func() error { return resource.Abortable(p.run) }, func(err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.done, p.err = true, err
		p.changed.Broadcast()
	})
	return nil
}

func (p *prefetcher) run() error {
	defer func() {
		p.op.Close()
		p.q.Mem.Reserve(0) // returns the freed memory to the statement's account, which cannot fail
	}()
	if err := p.op.Open(); err != nil {
		return err
	}
	return drain(p.q.queryRuntime, p.op, func(b *column.Batch, owned bool) error {
		if !owned {
			b = reduce.Concat([]*column.Batch{b})
		}
		return p.put(b)
	})
}

// put enqueues b. Under memory pressure it blocks until the queue is empty.
func (p *prefetcher) put(b *column.Batch) error {
	n := batchBytes(b)
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.bytes > 0 && p.q.Mem.UnderPressure(n) && p.q.Ctx.Err() == nil {
		p.changed.Wait()
	}
	if err := p.q.Check(); err != nil {
		return err
	}
	if err := p.q.Ctx.Memory.Reserve(n); err != nil {
		return err
	}
	p.waiting, p.bytes = append(p.waiting, b), p.bytes+n
	p.changed.Broadcast()
	return nil
}

func (p *prefetcher) Next() (*column.Batch, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.waiting) == 0 && !p.done {
		p.changed.Wait()
	}
	if len(p.waiting) == 0 {
		return nil, p.err
	}
	b := p.waiting[0]
	n := batchBytes(b)
	p.waiting, p.bytes = p.waiting[1:], p.bytes-n
	p.q.Ctx.Memory.Release(n)
	p.changed.Broadcast()
	return b, nil
}

// Push implements pusher. It transfers ownership of each batch to emit.
func (p *prefetcher) Push(emit func(*column.Batch) error) error {
	for {
		b, err := p.Next()
		if err != nil || b == nil {
			return err
		}
		if err := emit(b); err != nil {
			return err
		}
	}
}

func (p *prefetcher) Close() {
	if p.stop == nil {
		return
	}
	p.stop()
	p.wg.Wait()
	p.q.Ctx.Memory.Release(p.bytes)
	p.stop, p.waiting, p.bytes = nil, nil, 0
}
