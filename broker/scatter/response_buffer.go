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
	// Limits on the buffered response bytes per leaf. Groups must be merged before any output
	// anyway, whereas buffering rows delays the client.
	maxBufferedRowBytes   = 2 << 20
	maxBufferedGroupBytes = 32 << 20
)

// errLostRace ends the attempt that has lost a hedge race.
var errLostRace = errors.New("another replica responded first")

// responseBuffer holds the batches of one request attempt until the attempt completes, so that
// retries and hedges never emit a row twice. If the leaf exceeds its buffer limit, the attempt
// starts streaming and can no longer be retried.
type responseBuffer struct {
	l    *leafRun
	race *hedgeRace // picks the winning attempt; nil if the request cannot be hedged
	// why is the reason for a hedge, or "" for the first attempt.
	why string

	mu        sync.Mutex // an attempt may be spread over several servers; guards the fields below
	buffered  []bufferedBatch
	bytes     int64
	streaming bool // rows have been emitted, so the attempt cannot be retried
	done      []reply
}

type bufferedBatch struct {
	batch    *column.Batch
	finished bool
}

// reply is the metadata of a server's completed response.
type reply struct {
	instance string
	stats    stats.Leaf
	// marks holds the row position that the server had to reach in each consuming partition before
	// reading it (Fragment.Seen).
	marks  []plan.SnapshotMark
	shared int    // marks[:shared] are the partitions tracked for monotonic reads
	choice string // why this server was chosen, for EXPLAIN ANALYZE
}

func (o *responseBuffer) put(b *column.Batch, finished bool) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.streaming {
		return o.l.deliver(b, finished)
	}
	o.buffered = append(o.buffered, bufferedBatch{b, finished})
	n := column.MemoryBytes(b.Cols)
	o.bytes += n
	if o.l.buffered.Add(n) <= o.l.bufferLimit() {
		return nil
	}
	return o.release()
}

// release emits the buffered batches, unless another attempt has won. The caller holds mu.
func (o *responseBuffer) release() error {
	if o.race != nil && !o.race.win(o) {
		return errLostRace
	}
	o.streaming = true
	held := o.buffered
	o.drop()
	for _, p := range held {
		if err := o.l.deliver(p.batch, p.finished); err != nil {
			return err
		}
	}
	return nil
}

// drop discards the buffered batches. The caller holds mu.
func (o *responseBuffer) drop() {
	o.l.buffered.Add(-o.bytes)
	o.buffered, o.bytes = nil, 0
}

// emitted reports whether output has started, which rules out a retry.
func (o *responseBuffer) emitted() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.streaming
}

func (o *responseBuffer) addReply(a reply) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.done = append(o.done, a)
}

// finish emits the rest of a successful attempt and records its statistics.
func (o *responseBuffer) finish() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.streaming {
		if err := o.release(); err != nil {
			return err
		}
	}
	for i := range o.done {
		o.l.recordReply(&o.done[i])
	}
	return nil
}

// fail discards the batches of a failed attempt.
func (o *responseBuffer) fail() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.drop()
}

// lostRace reports whether the other attempt has won.
func (o *responseBuffer) lostRace() bool {
	if o.race == nil {
		return false
	}
	o.race.mu.Lock()
	defer o.race.mu.Unlock()
	return o.race.winner != nil && o.race.winner != o
}

// hedgeRace arbitrates between a first attempt and its hedge. The first to complete or to start
// streaming wins.
type hedgeRace struct {
	done chan struct{} // closed when the hedge has ended or was skipped
	// Outcome of the hedge, set before done is closed.
	err       error
	retryable bool
	tried     []string

	mu     sync.Mutex // guards the fields below
	winner *responseBuffer
	first  context.CancelFunc
	second context.CancelFunc // cancels the hedged request; nil until the hedge timer fires
	both   bool               // the hedged request was sent in addition to the first attempt
	over   bool               // the first attempt ended
	closed bool               // the race ended without a winner, and no attempt may win any more
}

// win tries to make o the winner, which cancels the other attempt. It reports whether o is the
// winner.
func (r *hedgeRace) win(o *responseBuffer) bool {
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

// watch registers the hedge's cancel function. It returns false if it is too late to hedge.
func (r *hedgeRace) watch(stop context.CancelFunc) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.second = stop
	return !r.over && r.winner == nil
}

// enter records that the hedge is about to be sent. It returns false if it is too late.
func (r *hedgeRace) enter() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.both = !r.over && r.winner == nil
	return r.both
}

// leave records that the first attempt has ended. It returns true if the caller must use the
// outcome of the hedged request instead, because that request has won or the first attempt has
// failed. Otherwise it cancels the hedged request.
func (r *hedgeRace) leave(first *responseBuffer, failed bool) (second bool) {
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
