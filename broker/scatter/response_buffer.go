package scatter

import (
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// maxBufferedGroupBytes replaces plan.MaxBufferedRowBytes for a leaf that aggregates. Groups must be merged
// before any output anyway, whereas buffering rows delays the client.
const maxBufferedGroupBytes = 32 << 20

// errLostRace ends the attempt that has lost a hedge race.
var errLostRace = errors.New("another replica responded first")

// responseBuffer holds the batches of one request attempt until the attempt completes, so that
// retries and hedges never emit a row twice. If the leaf exceeds its buffer limit, or the statement is short
// of memory, the attempt starts streaming and can no longer be retried on its own (see resumer).
type responseBuffer struct {
	l      *leafRun
	memory *bufferMemory
	race   *hedgeRace // picks the winning attempt; nil if the request cannot be hedged
	// why is the reason for a hedge, or "" for the first attempt.
	why string

	mu        sync.Mutex // an attempt may be spread over several servers; guards the fields below
	buffered  []bufferedBatch
	bytes     int64
	streaming bool // rows have been emitted, so the attempt cannot be retried
	done      []reply
	positions []plan.ReadPosition // not yet recorded, because the attempt may still be discarded
}

// reply is the metadata of a server's completed response.
type reply struct {
	instance string
	stats    stats.Leaf
	// marks holds the row position that the server had to reach in each consuming partition before
	// reading it (Fragment.ReadWatermarks).
	marks  []plan.SnapshotMark
	shared int    // marks[:shared] are the partitions tracked for monotonic reads
	choice string // why this server was chosen, for EXPLAIN ANALYZE
}

// start implements plan.Fragment.OnStart.
func (rb *responseBuffer) start(positions []plan.ReadPosition) {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	rb.positions = append(rb.positions, positions...)
}

func (rb *responseBuffer) put(b *column.Batch, finished bool) error {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	entry, fits := rb.memory.reserve(b, finished)
	rb.buffered = append(rb.buffered, entry)
	n := column.MemoryBytes(b.Cols)
	rb.bytes += n
	if rb.l.buffered.Add(n) <= rb.l.bufferLimit() && fits && !rb.streaming {
		return nil
	}
	return rb.release()
}

// release emits the buffered batches, unless another attempt has won. The caller holds mu.
func (rb *responseBuffer) release() error {
	if rb.race != nil && !rb.race.win(rb) {
		return errLostRace
	}
	held, positions := rb.buffered, rb.positions
	rb.streaming, rb.buffered, rb.positions = true, nil, nil
	rb.drop()
	if err := rb.l.recordStart(positions); err != nil {
		return err
	}
	return rb.memory.drain(held, rb.l.deliver)
}

// drop discards the buffered batches. The caller holds mu.
func (rb *responseBuffer) drop() {
	rb.l.buffered.Add(-rb.bytes)
	rb.memory.release(rb.buffered)
	rb.buffered, rb.bytes = nil, 0
}

// emitted reports whether output has started, which rules out a retry.
func (rb *responseBuffer) emitted() bool {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	return rb.streaming
}

func (rb *responseBuffer) addReply(a reply) {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	rb.done = append(rb.done, a)
}

// finish emits the rest of a successful attempt and records its statistics.
func (rb *responseBuffer) finish() error {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	if err := rb.release(); err != nil {
		return err
	}
	for i := range rb.done {
		rb.l.recordReply(&rb.done[i])
	}
	return nil
}

// fail discards the batches of a failed attempt.
func (rb *responseBuffer) fail() {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	rb.drop()
}

// lostRace reports whether the other attempt has won.
func (rb *responseBuffer) lostRace() bool {
	if rb.race == nil {
		return false
	}
	rb.race.mu.Lock()
	defer rb.race.mu.Unlock()
	return rb.race.winner != nil && rb.race.winner != rb
}

// hedgeRace arbitrates between a first attempt and its hedge. The first to complete or to start
// streaming wins.
type hedgeRace struct {
	memory *bufferMemory // of both attempts
	done   chan struct{} // closed when the hedge has ended or was skipped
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

// win tries to make rb the winner, which cancels the other attempt. It reports whether rb is the
// winner.
func (r *hedgeRace) win(rb *responseBuffer) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.winner == nil && !r.closed {
		r.winner = rb
		if rb.why != "" {
			r.first()
		} else if r.second != nil {
			r.second()
		}
	}
	return r.winner == rb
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
