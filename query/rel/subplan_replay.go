package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
)

// maxReplayed is the maximum number of rows that a replay operator caches.
const maxReplayed = 65_536

// replay caches an uncorrelated part of a correlated subplan, so that servers are queried once. An
// input with more than maxReplayed rows is re-executed each time.
type replay struct {
	rt          *queryRuntime
	input       operator
	cache       *buffer
	scan        batchScan
	state       replayState
	bypassCache bool // true if a join pushed a key filter into this execution, whose rows must not be cached
}

type replayState uint8

const (
	replayFresh replayState = iota // nothing was read
	replayWhole                    // the entire input is cached
	replayLarge                    // the input is too large to cache
)

// replays reports whether n should be cached: it reads tables and is invariant across outer rows.
func (b *builder) replays(n plan.Node) bool {
	if b.sub == nil || !b.sub.repeats || b.replayed || !readsTable(n) {
		return false
	}
	w := walker{}
	w.node(n, 1)
	return w.invariant()
}

func readsTable(n plan.Node) bool {
	switch n.(type) {
	case *plan.Leaf, *plan.VirtualScan:
		return true
	case *plan.Materialize:
		return false
	}
	for _, in := range n.Inputs() {
		if readsTable(in) {
			return true
		}
	}
	return false
}

func (b *builder) replay(n plan.Node) (operator, error) {
	in := *b
	in.replayed = true
	op, err := in.Build(n)
	return &replay{rt: b.Runtime(), input: op, cache: newBuffer(b.Runtime(), typesOf(n.Columns()))}, err
}

func (r *replay) Open() error {
	r.scan, r.bypassCache = batchScan{}, false
	if r.state == replayWhole {
		r.scan.Batch = r.cache.Batch
		return nil
	}
	r.cache.Free()
	return r.input.Open()
}

func (r *replay) Close() {
	if r.state != replayWhole {
		r.input.Close()
	}
}

func (r *replay) weight() int {
	if r.state == replayWhole {
		return 0
	}
	return weightOf(r.input)
}

func (r *replay) limit(col int, keys *column.Vector) bool {
	l, ok := r.input.(keyFilterable)
	r.bypassCache = r.state != replayWhole && ok && l.limit(col, keys) || r.bypassCache
	return r.bypassCache
}

func (r *replay) Next() (*column.Batch, error) {
	if r.bypassCache {
		return r.input.Next()
	}
	if r.state == replayFresh {
		if err := r.fill(); err != nil {
			return nil, err
		}
	}
	if b := r.scan.Next(); b != nil || r.state == replayWhole {
		return b, nil
	}
	return r.input.Next()
}

// fill caches the input until it ends or exceeds maxReplayed.
func (r *replay) fill() error {
	r.state = replayLarge
	for r.cache.Batch.N <= maxReplayed {
		if err := r.rt.Check(); err != nil {
			return err
		}
		b, err := r.input.Next()
		if err != nil {
			return err
		}
		if b == nil {
			r.state = replayWhole
			r.input.Close()
			break
		}
		if err := r.cache.Add(b); err != nil {
			return err
		}
	}
	r.scan.Batch = r.cache.Batch
	return nil
}
