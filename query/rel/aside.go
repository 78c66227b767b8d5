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

// aside runs an input in a goroutine of its own, from the moment at which it is opened.
// Inputs that an operator needs before it can begin are so made side by side: two small
// leaves on two cores, or two requests to servers at a time. What is done waits in
// memory, unless that is short.
type aside struct {
	q  *query // the goroutine's
	op operator

	stop context.CancelFunc // nil: not running
	wg   sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond
	waiting []*column.Batch
	bytes   int64 // of waiting
	done    bool
	err     error
}

// aside builds a node to run aside if nothing in it has to do with the rest of the plan.
func (b *builder) aside(n plan.Node) (operator, error) {
	if !b.independent(n) {
		return b.build(n)
	}
	q := b.q.fork()
	op, err := (&builder{q: q}).build(n)
	a := &aside{q: q, op: op}
	a.changed = sync.NewCond(&a.mu)
	return a, err
}

// independent reports whether a node asks servers for rows and reads neither rows around it nor
// common table expressions, whose state belongs to one goroutine. Relations of the catalog are
// no reason to begin early: what they are joined with tells which of their rows are wanted.
func (b *builder) independent(n plan.Node) bool {
	if b.sub != nil || !asksServers(n) {
		return false
	}
	w := walker{}
	w.node(n, 1)
	return w.invariant() && len(w.ctes) == 0
}

func asksServers(n plan.Node) bool {
	if _, ok := n.(*plan.Leaf); ok {
		return true
	}
	return slices.ContainsFunc(n.Inputs(), asksServers)
}

// slow reports whether a node computes much before it gives its first row.
func slow(n plan.Node) bool {
	switch n := n.(type) {
	case *plan.Leaf:
		return len(n.Joins) > 0 || n.Aggregate
	case *plan.MergeAgg, *plan.Aggregate, *plan.Join, *plan.Sort:
		return readsTable(n)
	}
	for _, in := range n.Inputs() {
		if slow(in) {
			return true
		}
	}
	return false
}

// fork returns a query for operators that run in another goroutine. They account for their
// memory themselves.
func (q *query) fork() *query {
	own := *q.ctx
	f := &query{ctx: &own, env: q.env, mem: budget{share: resource.Share{Account: q.ctx.Memory}}, ctes: map[*plan.CTE]*cteState{}, top: q.top}
	q.forks = append(q.forks, f)
	return f
}

func (a *aside) open() error {
	a.close()
	inner, stop := context.WithCancel(a.q.top)
	a.q.ctx.Context, a.stop = inner, stop
	a.done, a.err = false, nil
	// Who waits for room in memory does not see the end of the context.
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

func (a *aside) run() error {
	defer func() {
		a.op.close()
		a.q.mem.take(0) // gives back, which does not fail
	}()
	if err := a.op.open(); err != nil {
		return err
	}
	return drain(a.q, a.op, func(b *column.Batch, owned bool) error {
		if !owned {
			b = reduce.Concat([]*column.Batch{b})
		}
		return a.put(b)
	})
}

// put hands a batch over. While memory is short it waits until the others are taken.
func (a *aside) put(b *column.Batch) error {
	n := batchBytes(b)
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.bytes > 0 && a.q.mem.pressed(n) && a.q.ctx.Err() == nil {
		a.changed.Wait()
	}
	if err := a.q.check(); err != nil {
		return err
	}
	if err := a.q.ctx.Memory.Take(n); err != nil {
		return err
	}
	a.waiting, a.bytes = append(a.waiting, b), a.bytes+n
	a.changed.Broadcast()
	return nil
}

func (a *aside) next() (*column.Batch, error) {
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
	a.q.ctx.Memory.Give(n)
	a.changed.Broadcast()
	return b, nil
}

// push implements pusher: the batches belong to the receiver.
func (a *aside) push(emit func(*column.Batch) error) error {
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

func (a *aside) close() {
	if a.stop == nil {
		return
	}
	a.stop()
	a.wg.Wait()
	a.q.ctx.Memory.Give(a.bytes)
	a.stop, a.waiting, a.bytes = nil, nil, 0
}
