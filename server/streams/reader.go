package streams

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// Sink is the destination of a partition's records. Reader.Run calls its methods from one goroutine.
// They return ErrDone once the sink needs no more records. After any other error, the reader reports
// it, backs off and starts again.
type Sink interface {
	// Start calls Reader.Connect and returns the position of the next record, at which the reader opens
	// the partition. If ready is false, the reader asks again.
	Start(ctx context.Context) (at ingest.Position, ready bool, err error)
	// Prepare is called before each fetch, and returns how long the fetch may wait. If that is zero,
	// the reader asks again.
	Prepare(ctx context.Context) (timeout time.Duration, err error)
	// Append takes a batch, and returns the number of records that it has not given back with Unread.
	Append(ctx context.Context, b *ingest.RawBatch) (records int, err error)
	// CaughtUp is called when a healthy stream had no more records at the given time. It must not block.
	CaughtUp(asOf time.Time)
	// Recover handles an error of the stream, such as a gap or the end of the partition. If it returns
	// nil, the reader starts again at once.
	Recover(ctx context.Context, err error) error
	// RateLimit returns the partition's share of the table's limit in records per second, or 0.
	RateLimit() float64
	// Interrupted reports whether the sink has work that must not wait for a fetch or a sleep. Whatever
	// makes it true must call Reader.Wake afterwards.
	Interrupted() bool
}

// batchHolder is an ingest.Reader that holds shared memory for its last batch. The memory is released as soon
// as the sink has the batch, because the sink can wait long before the next fetch.
type batchHolder interface{ ReleaseBatch() }

// ErrDone is returned by a Sink that needs no more records.
var ErrDone = errors.New("the sink needs no more records")

// Reader reads one stream partition. Run feeds a sink, and a replay calls Open and Fetch itself. A
// closed Reader can be opened again. Only Wake is safe for concurrent use.
type Reader struct {
	// Tracker, if not nil, follows the reader's progress. Set it while the reader is closed. A batch
	// counts as processed when Fetch next turns to the stream.
	Tracker *StalenessTracker

	stream    *Stream
	partition uint32
	src       *Conn              // nil until the first Connect
	open      ingest.Reader      // nil if closed
	unread    []*ingest.RawBatch // batches pushed back by Unread; the last is returned first
	memory    rowMemory
	worker    *resource.Worker // set while WithCPUSlot holds a slot

	sink      Sink
	progress  *Progress
	backoff   retry.Backoff
	limiter   RateLimiter
	interrupt atomic.Pointer[context.CancelFunc] // cancels the current fetch or sleep
	// fetchedAt is a lower bound on when the stream returned the last batch, which may have been
	// buffered since.
	fetchedAt time.Time
	// behindAt is when the stream last responded before a batch that did not reach its end was returned.
	behindAt   time.Time
	usedAt     time.Time // when a batch was last fetched from the stream, or the sink last took records
	wasIdle    bool      // the latest fetch returned no batch
	backlogged bool      // the latest batch was far from the end of the stream
}

// NewReader returns a closed reader of a partition. The caller must release it.
func (s *Stream) NewReader(partition uint32) *Reader { return &Reader{stream: s, partition: partition} }

// Run passes the partition's records to sink until the sink is done or ctx is canceled. It reports
// errors and silence in progress. The sink reports the records, once it has made them visible.
func (r *Reader) Run(ctx context.Context, sink Sink, progress *Progress) {
	r.sink, r.progress = sink, progress
	progress.reader.Store(r)
	for ctx.Err() == nil {
		err := r.step(ctx)
		if errors.Is(err, ErrDone) || ctx.Err() != nil {
			return
		}
		if err != nil {
			r.Close()
			r.report(err)
			r.Sleep(ctx, r.backoff.Next())
		}
	}
}

// step opens the partition if necessary, and passes at most one batch to the sink.
func (r *Reader) step(ctx context.Context) error {
	r.memory.expireBuffers()
	if r.open == nil || !r.src.isCurrent() {
		r.Close()
		at, ready, err := r.sink.Start(ctx)
		if ready {
			err = r.Open(ctx, at)
		}
		if r.open == nil {
			return r.recover(ctx, err)
		}
		r.progress.recordStart(at.Offset)
	}
	timeout, err := r.sink.Prepare(ctx)
	if err != nil || timeout == 0 || r.open == nil || r.throttle(ctx) { // Prepare may have closed the reader
		return err
	}
	b, err := r.poll(ctx, timeout)
	if b == nil {
		return r.recover(ctx, err)
	}
	records, err := r.sink.Append(ctx, b)
	if holder, ok := r.open.(batchHolder); ok && len(r.unread) == 0 {
		holder.ReleaseBatch()
	}
	if records > 0 {
		r.usedAt = time.Now()
	}
	if err == nil {
		r.backoff.Reset()
		r.limiter.Add(time.Now(), records, r.sink.RateLimit())
	}
	return err
}

// recover lets the sink handle err if it is an error of the stream.
func (r *Reader) recover(ctx context.Context, err error) error {
	if err == nil || errors.Is(err, ErrDone) || ctx.Err() != nil {
		return err
	}
	r.Close()
	return r.sink.Recover(ctx, err)
}

func (r *Reader) report(err error) {
	if errors.Is(err, instance.ErrNoTable) { // the table was dropped, so the reader is about to be stopped
		return
	}
	if r.progress.SetState(failureState(err), err); failureState(err) == ConsumerRetrying {
		env := r.stream.env
		env.Metrics.StepErrors.WithLabelValues(metrics.StepFetch).Inc()
		env.Log.Warn("consumption interrupted", "table", r.stream.table.Def().Name, "partition", r.partition, "err", err)
	}
}

// throttle sleeps if the reader is over its rate limit, and reports whether it did. The sleep is short,
// so that the sink stays responsive.
func (r *Reader) throttle(ctx context.Context) bool {
	wait := time.Until(r.limiter.Next)
	if wait <= 0 || r.sink.RateLimit() <= 0 {
		return false
	}
	if wait > maxSharedWait && r.exceedsShare() { // Sleep would notice only after that time
		r.Close()
	}
	r.progress.SetWaiting(true)
	defer r.progress.SetWaiting(false)
	r.Sleep(ctx, min(wait, 100*time.Millisecond))
	return true
}

// poll waits for the next batch. It returns nil, nil if it is woken or times out.
func (r *Reader) poll(ctx context.Context, timeout time.Duration) (*ingest.RawBatch, error) {
	ctx, cancel := r.interruptible(ctx, timeout)
	defer cancel()
	if r.sink.Interrupted() {
		return nil, nil
	}
	if len(r.unread) > 0 { // fetchedAt still applies
		return r.Fetch(ctx)
	}
	start, heard := time.Now(), r.open.LastResponse()
	b, err := r.Fetch(ctx)
	if r.wasIdle = isIdle(ctx, err); r.wasIdle {
		r.recordTimeout(heard)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if r.fetchedAt = heard; heard.IsZero() {
		r.fetchedAt = start
	}
	if r.usedAt = time.Now(); b.Lag > 0 {
		r.behindAt = r.open.LastResponse()
	}
	r.stream.env.Metrics.Steps.WithLabelValues(metrics.StepFetch).Observe(time.Since(start).Seconds())
	return b, nil
}

// recordTimeout records a fetch without a batch, before which the stream had last responded at heard. The sink is caught
// up only if that response left no records behind. Otherwise change events of other partitions would overtake them.
func (r *Reader) recordTimeout(heard time.Time) {
	if sharer, ok := r.open.(ingest.MemorySharer); ok && sharer.DelaysRecords() {
		r.progress.SetWaiting(false) // a wait for memory is no silence of the stream
	} else if heard.After(r.behindAt) {
		r.progress.recordIdleFetch(heard, r.sink.CaughtUp)
	}
}

// PollTimeout returns the timeout for a fetch that should return about once per period.
func (r *Reader) PollTimeout(period time.Duration) time.Duration {
	if r.wasIdle {
		return alignedWait(time.Now(), period)
	}
	return period
}

func (r *Reader) interruptible(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, d)
	r.interrupt.Store(&cancel)
	return ctx, cancel
}

// Sleep waits for d, or until the reader is woken. Only the sink of a running reader may call it. If the sink has taken no
// records for a while, Sleep closes a reader that holds more than its share of memory.
func (r *Reader) Sleep(ctx context.Context, d time.Duration) {
	if time.Since(r.usedAt) > maxSharedWait && r.exceedsShare() {
		r.Close()
	}
	ctx, cancel := r.interruptible(ctx, d)
	defer cancel()
	if !r.sink.Interrupted() {
		<-ctx.Done()
	}
}

// Wake interrupts the current fetch or sleep.
func (r *Reader) Wake() {
	if cancel := r.interrupt.Load(); cancel != nil {
		(*cancel)()
	}
}

// Connect returns the stream's current connection, which stays valid until the next Connect or Release.
func (r *Reader) Connect(ctx context.Context) (ingest.Source, error) {
	src, err := r.stream.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	r.Release()
	r.src = src
	return src, nil
}

// Open starts reading at the given position. The reader must have connected.
func (r *Reader) Open(ctx context.Context, at ingest.Position) error {
	open, err := r.src.Open(ctx, r.partition, at)
	if err != nil {
		return err
	}
	if r.open = open; r.Tracker != nil {
		r.Tracker.opened(at.Offset)
	}
	return nil
}

// Close stops reading and discards the unread batches. It keeps the connection.
func (r *Reader) Close() {
	if r.open != nil {
		r.open.Close()
		if r.Tracker != nil {
			r.Tracker.closed()
		}
	}
	r.open, r.unread = nil, nil
	r.memory.dropBuffers()
}

// Release closes the reader and gives up its connection.
func (r *Reader) Release() {
	if r.Close(); r.src != nil {
		r.src.Release()
	}
	r.src = nil
}

// Fetch waits for the next batch. If it fails with the error of ctx, the caller may fetch again.
func (r *Reader) Fetch(ctx context.Context) (b *ingest.RawBatch, err error) {
	if n := len(r.unread); n > 0 {
		b, r.unread = r.unread[n-1], r.unread[:n-1]
		return b, nil
	}
	if r.Tracker != nil {
		r.Tracker.beginFetch(r.open)
		defer func() { r.Tracker.endFetch(r.open, b, isIdle(ctx, err)) }()
	}
	return r.open.Fetch(ctx)
}

// isIdle reports whether a fetch has failed only because ctx ended first.
func isIdle(ctx context.Context, err error) bool { return err != nil && errors.Is(err, ctx.Err()) }

// Unread makes b the result of the next Fetch. It must be the last batch or a suffix of it.
func (r *Reader) Unread(b *ingest.RawBatch) { r.unread = append(r.unread, b) }

// ReleaseMemory gives up the memory that the reader shares with other readers. If an unread batch holds it, the
// reader closes, and fetches the batch again later.
func (r *Reader) ReleaseMemory() {
	holder, ok := r.open.(batchHolder)
	switch {
	case !ok:
	case len(r.unread) > 0:
		r.Close()
	default:
		holder.ReleaseBatch()
	}
}

func (r *Reader) exceedsShare() bool {
	sharer, ok := r.open.(ingest.MemorySharer)
	return ok && sharer.ExceedsShare()
}

// maxSharedWait is how long a sink may wait while its reader holds memory that other partitions may need.
const maxSharedWait = 500 * time.Millisecond

// Await calls wait, which may block until other partitions have made progress, and must not use the reader or its
// batches. If that takes long, Await closes a reader that holds memory that those partitions could be waiting for.
func (r *Reader) Await(wait func() error) error {
	result := make(chan error, 1)
	safego.Go(nil, wait, func(err error) { result <- err })
	for {
		select {
		case err := <-result:
			return err
		case <-time.After(maxSharedWait):
			if r.exceedsShare() { // a prefetch can take memory at any time
				r.Close()
			}
		}
	}
}

// FormatOffset returns the readable form of an offset. The reader must have connected.
func (r *Reader) FormatOffset(o ingest.Offset) string { return r.src.FormatOffset(o) }

// Source returns the result of the last Connect.
func (r *Reader) Source() ingest.Source { return r.src }

// WithCPUSlot calls f to process b. A partition with a backlog first acquires a slot from the CPU
// scheduler, which it shares with long queries. Other partitions never wait.
func (r *Reader) WithCPUSlot(b *ingest.RawBatch, f func() error) error {
	usage, was := &r.stream.table.BacklogCPU, r.backlogged
	if r.backlogged = IsBacklog(b); !r.backlogged {
		return f()
	}
	if !was {
		usage.Reset()
	}
	w := &resource.Worker{Usage: usage}
	w.Begin()
	defer w.Leave()
	defer w.End()
	r.worker = w
	defer func() { r.worker = nil }()
	return f()
}

// Backlogged reports whether the batch last passed to WithCPUSlot was far from the end of the stream.
func (r *Reader) Backlogged() bool { return r.backlogged }

// Rejections describes the records of b that table t has rejected.
func (r *Reader) Rejections(t *schema.Table, b *ingest.RawBatch, rejected ...ingest.Rejected) writelog.RejectedRecords {
	out := writelog.RejectedRecords{Count: len(rejected)}
	for _, x := range rejected[:min(len(rejected), mutable.MaxErrors)] {
		rec := &b.Records[x.Record]
		out.List = append(out.List, segment.RowError{
			Partition: r.partition, Offset: r.FormatOffset(b.Offset(x.Record)), Time: rec.Timestamp, Reason: b.Reason(x), Sample: sampleOf(t, rec),
		})
	}
	return out
}

// Summarize describes the last fetched batch, or a prefix of it, for Progress.Record.
func (r *Reader) Summarize(b *ingest.RawBatch, rows int, rejected writelog.RejectedRecords) BatchSummary {
	s := BatchSummary{
		Offset: r.FormatOffset(b.Next), Records: len(b.Records), Rows: rows, Rejected: rejected,
		readTo: b.Next, lag: b.Lag, lagMillis: b.LagMillis, backlog: IsBacklog(b), arrival: newestArrival(b), fetchedAt: r.fetchedAt,
	}
	for i := range b.Records {
		if r := &b.Records[i]; r.Value == nil && r.RejectReason == "" {
			s.tombstones++
		}
	}
	if b.HighWatermark != "" {
		s.end = r.FormatOffset(b.HighWatermark)
	}
	if b.Lag == 0 { // the last offsets of a compacted partition can have no records
		s.readTo = max(b.Next, b.HighWatermark)
	}
	return s
}

// GapError describes a gap and how to resume after it. The advice is for this partition only, because a position
// would skip or repeat records in others.
func (r *Reader) GapError(out *ingest.OutOfRangeError) error {
	def := r.stream.table.Def()
	resume := func(from string) string {
		if def.Source() != schema.SourceStream { // a feeder does not take resume requests
			return fmt.Sprintf("alluvium table seek %s %s --partitions %d", def.Name, from, r.partition)
		}
		return fmt.Sprintf("POST /tables/%s/resumeConsumption?consumeFrom=%s&partitions=%d", def.Name, from, r.partition)
	}
	if out.Rewritten != "" {
		at := r.FormatOffset(out.Rewritten)
		return fmt.Errorf("the stream was truncated at offset %s or, after several unclean elections, earlier; the consumed offsets up to %s "+
			"now belong to other records: use %s to ingest those records", at, r.FormatOffset(out.Wanted), resume("offset:"+at))
	}
	if out.Earliest <= out.Wanted {
		return fmt.Errorf("offset %s is beyond the end of the stream (%s) because the stream was truncated: "+
			"use %s to continue with new records, or %s to re-ingest the whole stream",
			r.FormatOffset(out.Wanted), r.FormatOffset(out.Latest), resume("largest"), resume("smallest"))
	}
	if out.Reason != "" {
		return fmt.Errorf("%s; use %s to resume after the gap", out.Reason, resume("smallest"))
	}
	missing := "an unknown number"
	if out.Missing >= 0 {
		missing = fmt.Sprint(out.Missing)
	}
	return fmt.Errorf(`records expired from the stream before they were consumed: requested offset %s, but the earliest is %s (%s missing); `+
		`use %s to resume there, or set "alluvium.on.gap": "resume" in the table's streamConfigs to resume automatically`,
		r.FormatOffset(out.Wanted), r.FormatOffset(out.Earliest), missing, resume("smallest"))
}

// SwitchTimer measures how long a source has been reporting a different stream ID, as happens when
// a topic is recreated, so that ingestion switches only after SwitchDelay. The zero value is ready
// to use.
type SwitchTimer struct {
	stream string
	since  time.Time
}

// Confirm records that the source has reported the given stream ID. It returns true once the source
// has kept reporting that ID for SwitchDelay.
func (t *SwitchTimer) Confirm(stream string) bool {
	if t.stream != stream || t.since.IsZero() {
		t.stream, t.since = stream, time.Now()
	}
	return time.Since(t.since) >= SwitchDelay
}

// Reset forgets the reported stream identity.
func (t *SwitchTimer) Reset() { t.stream = "" }
