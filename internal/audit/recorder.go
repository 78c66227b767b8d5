package audit

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

const (
	// Patience is how long anybody waits for an entry to be safe: longer than the election of a leader takes.
	Patience = 10 * time.Second
	// Linger is how long an entry that nobody waits for waits for others.
	Linger = 200 * time.Millisecond
	// batchBytes of entries are sent at once, maxQueued wait at most.
	batchBytes = 1 << 20
	maxQueued  = 32 << 20
	// lastTimeout is the patience of a process that stops.
	lastTimeout = 5 * time.Second
	retryPause  = 100 * time.Millisecond
)

// ErrUnsafe is returned when an entry could not be made safe in time. It may still become so.
var ErrUnsafe = errors.New("could not write to the audit log")

// Config configures a Recorder.
type Config struct {
	Instance string
	// Policy returns what holds now.
	Policy func() *Policy
	// Propose brings a command into the cluster's log.
	Propose func(context.Context, *pb.Command) (*pb.ApplyResponse, error)
	// Reserved lets entries use the room that is kept for calls of administrators.
	Reserved bool
	Logger   *slog.Logger
}

// Recorder brings the entries of a process into the cluster's log, where they are safe. It is safe for
// concurrent use; a nil Recorder has no Policy, and nothing else is asked of it then.
//
// One batch is under way at a time, and what comes meanwhile shares the next. Batches are numbered, and one
// whose answer was lost is sent again as it was: the state takes each number of a source once.
type Recorder struct {
	cfg    Config
	source string
	ids    atomic.Uint64
	wake   chan struct{} // there are entries
	hurry  chan struct{} // somebody waits for them
	doors  doors
	stop   func() // ends run and waits for it; nil before Start

	mu      sync.Mutex // guards the fields below
	queue   []*batch   // the first may be under way, the last takes entries unless it is closed
	queued  int        // bytes
	dropped int64      // entries for which there was no room, and which no entry tells of yet
	number  uint64     // of the latest batch
	fault   error      // why the batch under way is not safe, nil before an attempt has failed
	since   time.Time  // when it was first tried, zero while none is under way
}

// batch is entries that become safe together.
type batch struct {
	number         uint64
	text           []byte
	oldest, newest int64 // µs
	closed         bool
	safe           chan struct{}
}

// NewRecorder returns a Recorder whose entries wait until Start is called.
func NewRecorder(cfg Config) *Recorder {
	return &Recorder{cfg: cfg, source: rand.Text(), wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1)}
}

// Policy returns what is to be recorded, nil for nothing.
func (r *Recorder) Policy() *Policy {
	if r == nil {
		return nil
	}
	return r.cfg.Policy()
}

// NewID returns an Entry.ID that no other process gives out.
func (r *Recorder) NewID() string { return r.source[:8] + "-" + strconv.FormatUint(r.ids.Add(1), 36) }

// Add queues an entry and does not wait. Where there is no room it is dropped, which a later entry tells.
func (r *Recorder) Add(e Entry) { r.enqueue(&e) }

// Keep queues the entry of something that has happened, and waits until it is safe.
func (r *Recorder) Keep(e Entry) error {
	b := r.enqueue(&e)
	if err := r.Fault(); err != nil {
		return err
	}
	if b == nil {
		return fmt.Errorf("%w: %d MB of entries are queued", ErrUnsafe, maxQueued>>20)
	}
	signal(r.hurry)
	t := time.NewTimer(Patience)
	defer t.Stop()
	select {
	case <-b.safe:
		return nil
	case <-t.C:
		return cmp.Or(r.Fault(), fmt.Errorf("%w within %s", ErrUnsafe, Patience))
	}
}

// Require is Keep for something that is not going to happen after an error: while entries are known
// not to get through it queues none.
func (r *Recorder) Require(e Entry) error {
	if err := r.Fault(); err != nil {
		return err
	}
	return r.Keep(e)
}

// Fault returns why entries have not got through for longer than Patience, nil if they have.
func (r *Recorder) Fault() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.since.IsZero() || time.Since(r.since) < Patience {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrUnsafe, cmp.Or(r.fault, errors.New("no controller is responding")))
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// enqueue returns the batch that has the entry, nil if there is no room.
func (r *Recorder) enqueue(e *Entry) *batch {
	if e.At.IsZero() {
		e.At = time.Now()
	}
	e.At, e.Instance = e.At.UTC().Truncate(time.Microsecond), r.cfg.Instance
	e.bound()
	buf := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(buf)
	buf.Reset()
	enc := json.NewEncoder(buf)
	enc.SetEscapeHTML(false)
	err := enc.Encode(e) // only a year of five digits fails

	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil || r.queued+buf.Len() > maxQueued {
		r.dropped++
		return nil
	}
	b, at := r.open(), e.At.UnixMicro()
	if len(b.text) == 0 {
		b.oldest, b.newest = at, at
	}
	b.text, b.oldest, b.newest = append(b.text, buf.Bytes()...), min(b.oldest, at), max(b.newest, at)
	r.queued += buf.Len()
	if b.closed = len(b.text) >= batchBytes; b.closed {
		signal(r.hurry)
	}
	return b
}

// open returns the batch that takes entries; mu is held.
func (r *Recorder) open() *batch {
	if n := len(r.queue); n > 0 && !r.queue[n-1].closed {
		return r.queue[n-1]
	}
	r.number++
	b := &batch{number: r.number, safe: make(chan struct{})}
	r.queue = append(r.queue, b)
	signal(r.wake)
	return b
}

// Start begins to send entries.
func (r *Recorder) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	r.stop = func() { cancel(); <-done }
	go func() {
		defer close(done)
		r.run(ctx)
	}()
}

// Close sends the entries that are left, for some seconds at most. It may be called more than once.
func (r *Recorder) Close() {
	if r.stop != nil {
		r.stop()
	}
}

func (r *Recorder) run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-r.wake:
		case <-ctx.Done():
		}
		select {
		case <-r.hurry:
		case <-time.After(Linger):
		case <-ctx.Done():
		}
		r.flush(ctx)
	}
	r.sumUp()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastTimeout)
	defer cancel()
	for r.pending() > 0 && last.Err() == nil {
		r.flush(last)
	}
	if r.pending() > 0 {
		r.cfg.Logger.Error("audit log entries lost: no controller accepted them before shutdown")
	}
}

func (r *Recorder) pending() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queue)
}

// flush sends the batches that there are now. Those that come meanwhile wake run again.
func (r *Recorder) flush(ctx context.Context) {
	for range r.pending() {
		r.mu.Lock()
		b := r.queue[0]
		b.closed, r.since = true, time.Now()
		r.mu.Unlock()
		if !r.send(ctx, b) {
			return
		}
		r.mu.Lock()
		r.queue[0] = nil
		r.queue, r.queued, r.fault, r.since = r.queue[1:], r.queued-len(b.text), nil, time.Time{}
		dropped := r.dropped
		r.dropped = 0
		r.mu.Unlock()
		close(b.safe)
		if dropped > 0 {
			r.Add(Entry{Kind: Trail, Action: "dropped", Outcome: Failed, Count: dropped, Detail: "the queue was full while the controllers were not accepting entries"})
		}
	}
}

// send tries until the batch is safe; false means that ctx ended before.
func (r *Recorder) send(ctx context.Context, b *batch) bool {
	record := &pb.RecordAudit{Source: r.source, Number: b.number, Data: Pack(b.text), MinMicros: b.oldest, MaxMicros: b.newest, Reserved: r.cfg.Reserved}
	for pause := retryPause; ; pause = min(2*pause, time.Second) {
		attempt, cancel := context.WithTimeout(ctx, Patience)
		_, err := r.cfg.Propose(attempt, &pb.Command{Body: &pb.Command_RecordAudit{RecordAudit: record}})
		cancel()
		if err == nil {
			return true
		}
		r.mu.Lock()
		first := r.fault == nil
		r.fault = err
		r.mu.Unlock()
		if first && ctx.Err() == nil {
			r.cfg.Logger.Warn("could not send audit log entries to the controllers; retrying", "err", err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return false
		}
	}
}
