package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// leaf runs a plan leaf on the servers. Push uses the caller's goroutine; Next starts a goroutine,
// which Close waits for.
type leaf struct {
	remote
	q    *query
	h    *hooks
	node *plan.Leaf
	// sides has the build side of each join pushed into the leaf, except for those that stages send.
	sides   []*broadcastInput
	senders senders
}

// leaf builds the operator for n. exchange is nil unless n sends its rows to a stage.
func (b *builder) leaf(n *plan.Leaf, exchange *senders) (*leaf, error) {
	l := &leaf{q: b.q, h: b.hooks(), node: n}
	if exchange == nil {
		exchange = &l.senders
	}
	for i := range n.Joins {
		if from, ok := n.Joins[i].Build.(*plan.Redistribute); ok {
			if err := exchange.collect(b, from.Source()); err != nil {
				return nil, err
			}
			continue
		}
		bi, err := b.side(n, &n.Joins[i])
		if err != nil {
			return nil, err
		}
		l.sides = append(l.sides, bi)
	}
	return l, nil
}

// resolve returns the leaf ready to send, with subqueries and outer references substituted and
// build sides attached.
func (l *leaf) resolve() (*plan.Leaf, error) {
	node, err := l.h.resolveLeaf(l.node)
	if err != nil || len(node.Joins) == 0 {
		return node, err
	}
	if err := l.beginSides(); err != nil {
		return nil, err
	}
	out := *node
	out.Joins = slices.Clone(node.Joins)
	if out.Senders, err = l.senders.resolve(); err != nil {
		return nil, err
	}
	sides := l.sides
	for i := range out.Joins {
		j := &out.Joins[i]
		if from, ok := j.Build.(*plan.Redistribute); ok {
			j.Build, j.From = nil, from
			continue
		}
		bi := sides[0]
		sides = sides[1:]
		if j.Build = nil; bi.from != nil {
			j.From, err = bi.from.resolve()
		} else {
			j.Table, err = bi.build()
		}
		if err != nil {
			return nil, err
		}
	}
	out.Of = l.node
	return &out, nil
}

// beginSides opens the build input of every join that was pushed into the scan, so that those
// inputs can run concurrently.
func (l *leaf) beginSides() error {
	for _, bi := range l.sides {
		if err := bi.begin(); err != nil {
			return err
		}
	}
	return nil
}

func (l *leaf) Open() error {
	l.Close()
	return nil
}

// Push implements pusher.
func (l *leaf) Push(emit func(*column.Batch) error) error {
	node, err := l.resolve()
	if err != nil {
		return err
	}
	return l.q.env.Leaves.RunLeaf(l.q.Ctx, node, func(b *column.Batch) error {
		if err := l.q.Check(); err != nil {
			return err
		}
		b.SetAccount(l.q.Ctx.Memory)
		return emit(b)
	})
}

// pushGroups implements groupPusher.
func (l *leaf) pushGroups(pushdown *plan.GroupPushdown, emit func(b *column.Batch, finished bool) error) error {
	if l.q.statesOnly.Load() {
		return l.Push(func(b *column.Batch) error { return emit(b, false) })
	}
	node, err := l.resolve()
	if err != nil {
		return err
	}
	return l.q.env.Leaves.RunGroups(l.q.Ctx, node, pushdown, func(b *column.Batch, finished bool) error {
		if err := l.q.Check(); err != nil {
			return err
		}
		b.SetAccount(l.q.Ctx.Memory)
		return emit(b, finished)
	})
}

func (l *leaf) Next() (*column.Batch, error) {
	if l.batches == nil {
		node, err := l.resolve()
		if err != nil {
			return nil, err
		}
		l.start(l.q.Ctx, func(ctx *fn.Context, emit func(*column.Batch) error) error {
			return l.q.env.Leaves.RunLeaf(ctx, node, emit)
		})
	}
	return l.remote.next()
}

func (l *leaf) Close() {
	l.remote.close()
	l.senders.close()
	for _, bi := range l.sides {
		bi.free()
	}
}
