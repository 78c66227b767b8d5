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
	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// SyncTimeout bounds the wait for an entry to be durable. It outlasts a leader election.
	SyncTimeout = 10 * time.Second
	// Linger is the batching delay for asynchronous entries.
	Linger = 200 * time.Millisecond
	// batchBytes is the target batch size and maxQueued the queue limit, in bytes.
	batchBytes = 1 << 20
	maxQueued  = 32 << 20
	// shutdownTimeout bounds the final flush.
	shutdownTimeout = 5 * time.Second
	minBackoff      = 100 * time.Millisecond
)

// ErrNotDurable is returned when an entry was not committed in time. It may still commit later.
var ErrNotDurable = errors.New("could not write to the audit log")

// Config configures a Recorder.
type Config struct {
	Instance string
	// Policy returns the current policy.
	Policy func() *Policy
	// Propose commits a command to the cluster's Raft log.
	Propose func(context.Context, *pb.Command) (*pb.ApplyResponse, error)
	// Reserved lets entries use the capacity reserved for administrator requests.
	Reserved bool
	Logger   *slog.Logger
}

// Recorder makes a process's entries durable in the cluster's Raft log. It is safe for concurrent
// use. A nil Recorder has a nil Policy and must not be given entries.
//
// It uses group commit with one batch in flight. Batches are numbered and retried unchanged, and
// the state machine deduplicates them by source and number.
//
// Lock order: logins.mu, then mu.
type Recorder struct {
	cfg      Config
	source   string
	ids      atomic.Uint64
	wake     chan struct{} // signals that entries are queued
	flushNow chan struct{} // skips the Linger delay
	logins   loginTracker
	stop     func() // ends run and waits for it; nil before Start

	mu      sync.Mutex // guards the fields below
	queue   []*batch   // oldest first; queue[0] may be in flight
	queued  int        // total size of the queued entries in bytes
	dropped int64      // dropped entries not yet reported in the log
	number  uint64     // sequence number of the latest batch, for deduplicating retries
	lastErr error      // last error of the in-flight batch
	since   time.Time  // when the in-flight batch was first sent, or zero
}

// batch is a group of entries that commit together.
type batch struct {
	number         uint64
	text           []byte
	oldest, newest int64 // range of the entries' timestamps, in Unix microseconds
	closed         bool
	durable        chan struct{}
}

// NewRecorder returns a Recorder whose entries wait until Start is called.
func NewRecorder(cfg Config) *Recorder {
	return &Recorder{cfg: cfg, source: rand.Text(), wake: make(chan struct{}, 1), flushNow: make(chan struct{}, 1)}
}

// Policy returns the current policy, or nil if auditing is off.
func (r *Recorder) Policy() *Policy {
	if r == nil {
		return nil
	}
	return r.cfg.Policy()
}

// NewID returns an Entry.ID that is unique across processes.
func (r *Recorder) NewID() string { return r.source[:8] + "-" + strconv.FormatUint(r.ids.Add(1), 36) }

// Add queues an entry without waiting. If the queue is full, the entry is dropped and a later entry
// reports the loss.
func (r *Recorder) Add(e Entry) { r.enqueue(&e) }

// AddSync queues an entry for a completed event and waits until it is durable.
func (r *Recorder) AddSync(e Entry) error {
	b := r.enqueue(&e)
	if err := r.Err(); err != nil {
		return err
	}
	if b == nil {
		return fmt.Errorf("%w: %d MB of entries are queued", ErrNotDurable, maxQueued>>20)
	}
	signal(r.flushNow)
	t := time.NewTimer(SyncTimeout)
	defer t.Stop()
	select {
	case <-b.durable:
		return nil
	case <-t.C:
		return cmp.Or(r.Err(), fmt.Errorf("%w within %s", ErrNotDurable, SyncTimeout))
	}
}

// Require is like AddSync, for an operation that the caller aborts if its entry cannot be logged.
// It queues nothing while the log is known to be unavailable.
func (r *Recorder) Require(e Entry) error {
	if err := r.Err(); err != nil {
		return err
	}
	return r.AddSync(e)
}

// Err returns an error if a batch has been in flight for at least SyncTimeout.
func (r *Recorder) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.since.IsZero() || time.Since(r.since) < SyncTimeout {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrNotDurable, cmp.Or(r.lastErr, errors.New("no controller is responding")))
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// enqueue returns the batch that e joined, or nil if e was dropped.
func (r *Recorder) enqueue(e *Entry) *batch {
	if e.At.IsZero() {
		e.At = time.Now()
	}
	e.At, e.Instance = e.At.UTC().Truncate(time.Microsecond), r.cfg.Instance
	e.truncate()
	buf := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(buf)
	buf.Reset()
	enc := json.NewEncoder(buf)
	enc.SetEscapeHTML(false)
	err := enc.Encode(e) // fails only for a timestamp after the year 9999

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
		signal(r.flushNow)
	}
	return b
}

// open returns the batch to which new entries are appended. The caller holds mu.
func (r *Recorder) open() *batch {
	if n := len(r.queue); n > 0 && !r.queue[n-1].closed {
		return r.queue[n-1]
	}
	r.number++
	b := &batch{number: r.number, durable: make(chan struct{})}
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

// Close flushes queued entries for up to shutdownTimeout. It is idempotent.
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
		case <-r.flushNow:
		case <-time.After(Linger):
		case <-ctx.Done():
		}
		r.flush(ctx)
	}
	r.flushWindow()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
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

// flush sends the batches that are queued when it is called. A batch that is added later signals
// r.wake, so the next flush sends it.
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
		r.queue, r.queued, r.lastErr, r.since = r.queue[1:], r.queued-len(b.text), nil, time.Time{}
		dropped := r.dropped
		r.mu.Unlock()
		close(b.durable)
		if dropped > 0 {
			r.reportDropped(dropped)
		}
	}
}

// reportDropped queues an entry that reports n dropped entries. If the queue is still full, they stay
// counted until the next batch has been sent.
func (r *Recorder) reportDropped(n int64) {
	b := r.enqueue(&Entry{
		Kind:    AuditLog,
		Action:  "dropped",
		Outcome: Failed,
		Count:   n,
		Detail:  "the queue was full while the controllers were not accepting entries",
	})
	if b == nil {
		n = 1 // enqueue has counted the report itself
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropped -= n
}

// send retries until b is durable. It returns false if ctx ends first.
func (r *Recorder) send(ctx context.Context, b *batch) bool {
	record := &pb.RecordAudit{Source: r.source, Number: b.number, Data: Pack(b.text), MinMicros: b.oldest, MaxMicros: b.newest, Reserved: r.cfg.Reserved}
	backoff := retry.Backoff{Min: minBackoff, Max: time.Second}
	for {
		attempt, cancel := context.WithTimeout(ctx, SyncTimeout)
		_, err := r.cfg.Propose(attempt, &pb.Command{Body: &pb.Command_RecordAudit{RecordAudit: record}})
		cancel()
		if err == nil {
			return true
		}
		r.mu.Lock()
		first := r.lastErr == nil
		r.lastErr = err
		r.mu.Unlock()
		if first && ctx.Err() == nil {
			r.cfg.Logger.Warn("could not send audit log entries to the controllers; retrying", "err", err)
		}
		if !retry.Sleep(ctx, backoff.Next()) {
			return false
		}
	}
}
