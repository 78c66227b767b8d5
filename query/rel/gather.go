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
	plan.Resolved
	// Done, if not nil, receives the statistics of each operator below Node, combined across
	// servers.
	Done func(n plan.Node, s Stats)
}

// gather runs a distributed subplan on the servers and collects its output.
type gather struct {
	remote
	q       *query
	node    *plan.Gather
	senders senders
}

func (b *builder) gather(n *plan.Gather) (operator, error) {
	g := &gather{q: b.q, node: n}
	if err := g.senders.collect(b, n.Input); err != nil {
		return nil, err
	}
	for l := range g.senders.leaves {
		if l.Aggregate {
			return b.withFallback(n, g), nil
		}
	}
	for stage := range g.senders.stages {
		if slices.ContainsFunc(plan.Operators(stage), func(op plan.Node) bool { return operatorFallback(op) != nil }) {
			return b.withFallback(n, g), nil
		}
	}
	return g, nil
}

func (g *gather) resolve() (*Gathering, error) {
	resolved, err := g.senders.resolve()
	return &Gathering{Node: g.node, Resolved: resolved, Done: g.q.env.OnDone}, err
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
	g.senders.close()
}

// Source is the receiving end of an exchange.
type Source interface {
	// Next returns the next batch, which belongs to the caller; nil at the end.
	Next() (*column.Batch, error)
	// Await returns once all rows have arrived. It must be called before Next.
	Await() error
	// KeepCodes allows Next to return the given string columns as int32 codes. It must be called before Next.
	KeepCodes(columns []int)
	// Dictionary returns the sorted values that the codes of a column index, or nil if the column is
	// not encoded. The result does not change after the first call of Next.
	Dictionary(col int) *column.Vector
	// Close signals that no more rows are needed.
	Close()
}

// receive is the operator that reads from an exchange.
type receive struct {
	q    *query
	from Source
	// shared is true for a broadcast, whose sender may still read a batch that it has passed on within
	// the process.
	shared    bool
	finalized *receive // reads plan.Redistribute.FinalPort, or is nil
}

func (b *builder) receive(n *plan.Redistribute) (operator, error) {
	if port := max(n.Port, n.FinalPort); port >= len(b.q.env.Ports) {
		return nil, sqlerr.New(sqlerr.InternalError, "input %d is out of range for a stage with %d inputs", port, len(b.q.env.Ports))
	}
	r := &receive{q: b.q, from: b.q.env.Ports[n.Port], shared: n.IsBroadcast()}
	if n.FinalPort > 0 {
		r.finalized = &receive{q: b.q, from: b.q.env.Ports[n.FinalPort]}
	}
	return r, nil
}

func (r *receive) Open() error { return nil }

func (r *receive) Close() {
	if r.from.Close(); r.finalized != nil {
		r.finalized.Close()
	}
}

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

// pushGroups implements groupPusher. The broker has sent the pushdown to the leaf.
func (r *receive) pushGroups(_ *plan.GroupPushdown, emit func(b *column.Batch, finished bool) error) error {
	if r.finalized != nil {
		if err := r.finalized.Push(func(b *column.Batch) error { return emit(b, true) }); err != nil {
			return err
		}
	}
	return r.Push(func(b *column.Batch) error { return emit(b, false) })
}
