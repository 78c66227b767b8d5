package scatter

import (
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

const (
	// heldRows and heldGroups bound the bytes of a leaf that are held back until a part
	// is whole. Groups are merged here anyhow, so nobody waits for the first of them;
	// rows may go to a client that wants to see some soon.
	heldRows   = 2 << 20
	heldGroups = 32 << 20
)

// errOutrun ends an attempt in whose place another one gave the answer.
var errOutrun = errors.New("another replica responded first")

// outlet takes what one attempt at a part brings. It is held back until all of it is
// there, so that the part can be asked for again, or of two servers at once, and no
// row is given twice. What is too much to hold is given on as it comes; then there is
// no way back.
type outlet struct {
	l    *leafRun
	race *race // nil when no other attempt runs at the same time
	// why a second server is asked, "" for the first attempt.
	why string

	mu    sync.Mutex // an attempt may be spread over several servers; guards the fields below
	held  []piece
	bytes int64
	open  bool // rows are given on
	done  []reply
}

// piece is a batch that is held back.
type piece struct {
	batch    *column.Batch
	finished bool
}

// reply is what a server told at the end of its part.
type reply struct {
	instance string
	stats    stats.Leaf
	asked    []plan.SnapshotMark // Fragment.Seen
	shared   int                 // how many of them are to be remembered
	choice   string              // for EXPLAIN ANALYZE: why this server
}

// put takes a batch.
func (o *outlet) put(b *column.Batch, finished bool) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open {
		return o.l.deliver(b, finished)
	}
	o.held = append(o.held, piece{b, finished})
	n := int64(0)
	for _, v := range b.Cols {
		n += v.MemoryBytes()
	}
	o.bytes += n
	if o.l.held.Add(n) <= o.l.mayHold() {
		return nil
	}
	return o.release()
}

// release gives on what was held, if no other attempt did so before.
func (o *outlet) release() error {
	if o.race != nil && !o.race.win(o) {
		return errOutrun
	}
	o.open = true
	held := o.held
	o.drop()
	for _, p := range held {
		if err := o.l.deliver(p.batch, p.finished); err != nil {
			return err
		}
	}
	return nil
}

// drop forgets what is held.
func (o *outlet) drop() {
	o.l.held.Add(-o.bytes)
	o.held, o.bytes = nil, 0
}

// given tells whether rows were given on, so that the attempt cannot be repeated.
func (o *outlet) given() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.open
}

// answered notes what a server told at its end.
func (o *outlet) answered(a reply) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.done = append(o.done, a)
}

// finish gives on the rest of a whole part and counts what it cost.
func (o *outlet) finish() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.open {
		if err := o.release(); err != nil {
			return err
		}
	}
	for i := range o.done {
		o.l.answered(&o.done[i])
	}
	return nil
}

// fail forgets what came of an attempt that failed.
func (o *outlet) fail() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.drop()
}

// outrun tells whether another attempt gave the answer.
func (o *outlet) outrun() bool {
	if o.race == nil {
		return false
	}
	o.race.mu.Lock()
	defer o.race.mu.Unlock()
	return o.race.winner != nil && o.race.winner != o
}

// race lets one of two attempts at a part win: the first that is whole, or that has
// more than can be held.
type race struct {
	done chan struct{} // closed when the second attempt ended, or was not made
	// These are of the second attempt, set before done is closed.
	err   error
	again bool
	asked []string

	mu     sync.Mutex // guards the fields below
	winner *outlet
	first  context.CancelFunc
	second context.CancelFunc // nil until somebody watches the first attempt
	both   bool               // a second server is asked
	over   bool               // the first attempt ended
	closed bool               // so did the part: nobody can win any more
}

// win tells whether an attempt is the winner; the other one is cancelled.
func (r *race) win(o *outlet) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.winner == nil && !r.closed {
		r.winner = o
		if o.why != "" {
			r.first()
		} else if r.second != nil {
			r.second()
		}
	}
	return r.winner == o
}

// watch takes the switch of the second attempt; false means that it is too late for one.
func (r *race) watch(stop context.CancelFunc) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.second = stop
	return !r.over && r.winner == nil
}

// enter tells that a second server is about to be asked; false means that it is too
// late.
func (r *race) enter() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.both = !r.over && r.winner == nil
	return r.both
}

// leave ends the first attempt. It returns true if the second one decides: it has won,
// or the first one failed and it still runs.
func (r *race) leave(first *outlet, failed bool) (second bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.over = true
	if r.both && (r.winner != nil && r.winner != first || r.winner == nil && failed) {
		return true
	}
	r.closed = r.winner == nil
	if r.second != nil {
		r.second()
	}
	return false
}
