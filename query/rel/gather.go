package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// Gathering describes one execution of a plan.Gather, which runs a subplan on the servers and
// collects its output.
type Gathering struct {
	Node *plan.Gather
	// Leaves maps each leaf below Node to its resolved form, ready to send to servers.
	Leaves map[*plan.Leaf]*plan.Leaf
	// Done, if not nil, receives the statistics of each operator below Node, combined across
	// servers.
	Done func(n plan.Node, s Stats)
}

// gather runs a distributed subplan on the servers and collects its output.
type gather struct {
	remote
	q      *query
	node   *plan.Gather
	leaves map[*plan.Leaf]*leaf
}

func (b *builder) gather(n *plan.Gather) (operator, error) {
	g := &gather{q: b.q, node: n, leaves: map[*plan.Leaf]*leaf{}}
	if err := b.collectLeaves(n.Input, g.leaves, map[plan.Node]bool{}); err != nil {
		return nil, err
	}
	for l := range g.leaves {
		if slices.ContainsFunc(l.Aggs, collectsValues) && b.q.CanSpill() {
			return b.withFallback(n, g), nil
		}
	}
	return g, nil
}

// collectLeaves builds operators for the leaves below n. The leaves run on servers, but their
// subqueries and build sides run on the broker.
func (b *builder) collectLeaves(n plan.Node, leaves map[*plan.Leaf]*leaf, seen map[plan.Node]bool) error {
	if seen[n] { // a stage with several consumers
		return nil
	}
	seen[n] = true
	for _, p := range plan.Ports(n) {
		l, ok := p.Input.(*plan.Leaf)
		if !ok {
			if err := b.collectLeaves(p.Source(), leaves, seen); err != nil {
				return err
			}
			continue
		}
		op, err := b.leaf(l)
		if err != nil {
			return err
		}
		leaves[l] = op
	}
	return nil
}

// resolve prepares all leaves for sending to servers, by evaluating their subqueries and join build
// sides. The build sides are computed concurrently.
func (g *gather) resolve() (*Gathering, error) {
	for _, l := range g.leaves {
		if err := l.beginSides(); err != nil {
			return nil, err
		}
	}
	run := &Gathering{Node: g.node, Leaves: map[*plan.Leaf]*plan.Leaf{}, Done: g.q.env.OnDone}
	for n, l := range g.leaves {
		var err error
		if run.Leaves[n], err = l.resolve(); err != nil {
			return nil, err
		}
	}
	return run, nil
}

func (g *gather) Open() error {
	g.Close()
	return nil
}

// Push implements pusher.
func (g *gather) Push(emit func(*column.Batch) error) error {
	run, err := g.resolve()
	if err != nil {
		return err
	}
	return g.q.env.Leaves.RunGather(g.q.Ctx, run, func(b *column.Batch) error {
		if err := g.q.Check(); err != nil {
			return err
		}
		b.SetAccount(g.q.Ctx.Memory)
		return emit(b)
	})
}

func (g *gather) Next() (*column.Batch, error) {
	if g.batches == nil {
		run, err := g.resolve()
		if err != nil {
			return nil, err
		}
		g.start(g.q.Ctx, func(ctx *fn.Context, emit func(*column.Batch) error) error {
			return g.q.env.Leaves.RunGather(ctx, run, emit)
		})
	}
	return g.remote.next()
}

func (g *gather) Close() {
	g.remote.close()
	for _, l := range g.leaves {
		l.Close()
	}
}

// Source is the receiving end of an exchange.
type Source interface {
	// Next returns the next batch, which belongs to the caller; nil at the end.
	Next() (*column.Batch, error)
	// Close signals that no more rows are needed.
	Close()
}

// receive is the operator that reads from an exchange.
type receive struct {
	q    *query
	from Source
	// shared is true for a broadcast, whose sender may still read a batch that it has passed on within
	// the process.
	shared bool
}

func (b *builder) receive(n *plan.Redistribute) (operator, error) {
	if n.Port >= len(b.q.env.Ports) {
		return nil, sqlerr.New(sqlerr.InternalError, "input %d is out of range for a stage with %d inputs", n.Port, len(b.q.env.Ports))
	}
	return &receive{b.q, b.q.env.Ports[n.Port], n.IsBroadcast()}, nil
}

func (r *receive) Open() error { return nil }
func (r *receive) Close()      { r.from.Close() }

func (r *receive) Next() (*column.Batch, error) {
	b, err := r.from.Next()
	if r.shared && b != nil {
		b = reduce.Concat([]*column.Batch{b})
	}
	b.SetAccount(r.q.Ctx.Memory)
	return b, err
}

// Push implements pusher.
func (r *receive) Push(emit func(*column.Batch) error) error {
	for {
		if err := r.q.Check(); err != nil {
			return err
		}
		b, err := r.Next()
		if err != nil || b == nil {
			return err
		}
		if err := emit(b); err != nil {
			return err
		}
	}
}
