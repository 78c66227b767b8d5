package consume

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/transform"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// Consumer reads one partition into one consuming segment, from the start offset to the agreed end.
// One goroutine runs it; its exported methods are safe to call from others.
//
// INVARIANT: every record is in exactly one segment. Rows and their offset are published
// atomically, and the next segment starts at the end offset in the Raft log. If the response to
// EndSegment is lost, the consumer continues and later truncates at whichever proposal won.
type Consumer struct {
	limiter     streams.RateLimiter
	env         *instance.Env
	svc         *Service
	rt          *tableRuntime
	table       *schema.Table
	seg         *pb.Segment
	h           *segstore.Handle
	live        *mutable.Segment
	dec         ingest.Decoder
	keys        *pkindex.Partition // nil unless the table is an upsert or dedup table
	merger      *upsert.Merger     // nil if rows are appended unchanged
	replayIndex *upsert.Index      // index as of the segment's start; set only for a replay
	cancel      context.CancelFunc
	done        chan struct{}
	journal     journalState
	// endedSeg is the segment in the cluster state, once it has an end offset there. interrupt
	// cancels the current fetch or pause.
	endedSeg  atomic.Pointer[pb.Segment]
	interrupt atomic.Pointer[context.CancelFunc]

	// The fields below are owned by the consumer's goroutine.
	src       *tableStream // nil until the first connection
	reader    ingest.Reader
	parts     []*ingest.RawBatch // stack of unprocessed parts of a split batch
	out       ingest.Decoded
	rowErrs   []segment.RowError
	lateRows  boundaryCheck
	next      ingest.Offset
	records   uint64
	rejected  uint64
	full      bool
	refillTo  uint64      // see beginRefill
	watermark *watermark  // nil if the segment is queryable
	goal      *pb.Segment // the ended segment, while the consumer catches up to its end
	goalNext  *pb.Segment // the successor of goal, if the controller's response named one
	goalSet   time.Time
	dueSince  time.Time // when the consumer began deferring to other replicas
	// proposals are the proposed end offsets, any of which may have won.
	proposals   []proposal
	pendingEnd  *endCall // the latest proposal, until its response is handled
	lastTry     time.Time
	mark        string      // fingerprint of the last record, for streams without an identity
	pendingSkip *offsetSkip // offsets to skip before the next segment, or nil
	stopped     bool        // stopped at an offset gap
	backlogged  bool        // the latest batch was far from the end of the stream
	// healthy is true once the cluster state shows no stop for the partition. reportedStop is true
	// if the last report, sent at reportedAt, was a stop. failedResume is the timestamp of a resume
	// request that could not be applied.
	healthy, reportedStop bool
	reportedAt            time.Time
	failedResume          int64
	first                 int64 // stream timestamp of the first record, µs, 0 until there is one

	commitRequest commitRequest // see hasRowsBeforeRequest

	unmatched int // fields of the decoder that rt.Fields has seen

	// other is a previously consumed stream that the source has reported again since otherSince.
	other      string
	otherSince time.Time

	forced    atomic.Bool // seal early to free memory
	reconnect atomic.Bool // the stream may have been replaced, so reconnect
	stuck     atomic.Bool // reopening the stream did not help

	mu        sync.Mutex // guards the fields below
	lastState string     // the state in the last report
	report    pb.ConsumerReport
	rate      streams.RateMeter
	newest    int64     // stream timestamp of the newest visible record, µs
	startedAt time.Time // when the consumer was started
	asOf      time.Time // when the stream last reported the lag; zero if never
	// fetchedAt is a lower bound on when the stream returned the last batch, which may have been
	// buffered since.
	fetchedAt time.Time
}

// StartConsumer starts consuming a segment that is assigned to this server. It does nothing while
// the partition's previous segment is still consuming, because the rows past that segment's end
// would be visible twice. A failure to open the segment is reported, and later calls retry it with
// backoff.
func (s *Service) StartConsumer(t *clusterview.Table, seg *pb.Segment) {
	rt := s.runtime(t.Def.ID)
	if rt == nil || s.consumes(seg.TableId, seg.Partition) || !s.env.Tasks.Begin(seg.Name) {
		return
	}
	launch := func() error { return s.launch(rt, t, seg, &handoff{cold: true}) }
	launched := func(err error) {
		err = instance.StepFailed(metrics.StepOpen, err)
		s.env.Tasks.End(seg.Name, err)
		if err != nil {
			s.env.TaskFailed(seg.Name, err)
		}
	}
	if s.hasJournal(seg) {
		safego.Go(&s.env.WG, launch, launched) // restoring a journal is slow
	} else {
		launched(safego.Call(launch))
	}
}

// launch starts a consumer for seg unless one exists. Rows carried over from the previous segment
// become its first rows.
func (s *Service) launch(rt *tableRuntime, t *clusterview.Table, seg *pb.Segment, from *handoff) error {
	if s.env.Draining.Load() {
		return nil
	}
	table, cfg, dec, err := SegmentConfig(t, seg)
	if err != nil {
		return err
	}
	cfg.Format = s.env.SegmentFormat()
	j, live, rows, err := s.openJournal(seg, cfg)
	if err != nil {
		return err
	}
	if from.carried != nil && live.Rows() == 0 {
		if err := from.carried.moveTo(live); err != nil {
			j.Close()
			return err
		}
		rows.Note = from.carried.note
	}
	ctx, cancel := context.WithCancel(rt.Ctx)
	c := &Consumer{
		env: s.env, svc: s, rt: rt, table: table, seg: seg, live: live, dec: dec, cancel: cancel,
		done: make(chan struct{}), next: ingest.Offset(seg.StartOffset), mark: seg.StartMark, startedAt: s.env.Now(),
		h: s.segments.NewHandle(t, seg, segstore.StateConsuming, s.env.Now()), merger: newMerger(table),
	}
	c.keys = s.keys.Attach(c.h, t.Def)
	c.keys.RewindTo(seg.FirstSeq + uint64(live.Rows()))
	c.h.SetConsuming(live, j)
	c.journal.file = j
	c.h.Cold.Store(from.cold)
	c.h.Saved.Store(from.saved)
	c.report = pb.ConsumerReport{TableId: table.ID, Partition: seg.Partition, Segment: seg.Name, State: streams.ConsumerCatchingUp,
		OffsetText: seg.StartOffsetText, LagRecords: -1, LagMillis: -1, FreshnessMillis: -1, LossHorizonMillis: -1}
	c.resume(rows)
	c.h.Account(live.Bytes())
	c.initWatermark(rows)
	if from.cold || from.refilling {
		c.beginRefill(t, rows)
	}
	if !s.addConsumer(c) {
		cancel()
		c.h.Drop()
		j.Close()
		return nil
	}
	s.segments.Add(c.h)
	safego.Go(&s.env.WG, func() error { c.run(ctx); return nil }, func(err error) {
		defer s.env.RequestReconcile()
		defer close(c.done)
		if err != nil {
			c.halt(ctx, err)
		}
		c.finish()
	})
	return nil
}

// halt reports a panic of the consumer as the partition's error. The panic may have left the
// decoder or the segment half updated, so the consumer does not retry: it waits until the server
// closes or another replica ends the segment. The rows that were published stay queryable.
func (c *Consumer) halt(ctx context.Context, err error) {
	c.closeReader()
	c.setState(streams.ConsumerStuck, err)
	c.env.Metrics.StepErrors.WithLabelValues(metrics.StepFetch).Inc()
	c.env.Log.Error("consumption stopped", "table", c.table.Name, "partition", c.seg.Partition, "err", err)
	for ctx.Err() == nil {
		if end := c.endedSeg.Load(); end != nil {
			c.abandon(end, err)
			return
		}
		instance.Sleep(ctx, time.Second)
	}
}

// finish releases the consumer's resources and unregisters it.
func (c *Consumer) finish() {
	c.closeReader()
	c.releaseStream()
	c.closeJournal()
	c.clearStopped()
	ts := c.svc
	ts.removeConsumer(c)
	if !ts.consumes(c.table.ID, c.seg.Partition) {
		c.env.Metrics.DeletePartition(c.table.Name, c.seg.Partition)
	}
}

// SegmentConfig returns the table definition, mutable segment config and decoder for a consuming
// segment. It uses the schema version that the segment was opened with, so every replica and every
// replay produces the same rows.
func SegmentConfig(t *clusterview.Table, seg *pb.Segment) (*schema.Table, mutable.Config, ingest.Decoder, error) {
	var none mutable.Config
	table, err := t.At(seg.SchemaVersion)
	if err != nil {
		return nil, none, nil, err
	}
	var dec ingest.Decoder = &writelog.Decoder{Fields: table.Schema.Fields}
	if cfg := table.Config; cfg.Consumes() {
		dec, err = transform.NewDecoder(cfg, table.Schema, transform.Options(table))
	}
	return table, mutable.Config{
		Name: seg.Name, Table: table, Partition: seg.Partition, FirstSeq: seg.FirstSeq,
		StartOffset: string(seg.StartOffset), CreatedMicros: seg.CreatedMicros,
	}, dec, err
}

// wake interrupts the current fetch or pause.
func (c *Consumer) wake() {
	if cancel := c.interrupt.Load(); cancel != nil {
		(*cancel)()
	}
}

// TableID returns the ID of the consumer's table.
func (c *Consumer) TableID() uint32 { return c.table.ID }

// Name returns the name of the consumer's segment.
func (c *Consumer) Name() string { return c.seg.Name }

// run consumes until the segment ends or ctx is canceled. It retries stream errors with backoff.
func (c *Consumer) run(ctx context.Context) {
	c.env.Log.Info("consuming", "table", c.table.Name, "partition", c.seg.Partition, "segment", c.seg.Name, "offset", c.seg.StartOffsetText)
	var wait instance.Backoff
	for ctx.Err() == nil {
		before := c.next
		done, err := c.consume(ctx)
		switch {
		case done || ctx.Err() != nil:
			return
		case err == nil || errors.Is(err, errStopped):
			continue
		}
		if c.next != before {
			wait.Reset()
		}
		c.closeReader()
		if errors.Is(err, instance.ErrNoTable) { // the table was dropped, and reconcile is about to stop this consumer
			c.pause(ctx, wait.Next())
			continue
		}
		if errors.Is(err, ingest.ErrUnknownPartition) {
			c.clearUnknownWatermark()
			c.setState(streams.ConsumerNoPartition, err)
			c.pause(ctx, wait.Next())
			continue
		}
		c.setState(streams.ConsumerRetrying, err)
		c.env.Metrics.StepErrors.WithLabelValues(metrics.StepFetch).Inc()
		c.env.Log.Warn("consumption interrupted", "table", c.table.Name, "partition", c.seg.Partition, "err", err)
		c.pause(ctx, wait.Next())
	}
}

// pause sleeps for d, or until the consumer is woken or learns the segment's end.
func (c *Consumer) pause(ctx context.Context, d time.Duration) {
	pctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	c.interrupt.Store(&cancel)
	if c.endedSeg.Load() == nil || c.goal != nil {
		<-pctx.Done()
	}
}

func (c *Consumer) closeReader() {
	if c.reader != nil {
		c.reader.Close()
		c.reader = nil
	}
	c.parts = nil
}

func (c *Consumer) releaseStream() {
	if c.src != nil {
		c.rt.release(c.src)
	}
}

// consume reads from the current offset until the segment ends (done), an error occurs, or the
// stream must be reopened (false, nil).
func (c *Consumer) consume(ctx context.Context) (done bool, err error) {
	c.keys.TryAdvance(c.live) // index the restored rows even if no record arrives
	if c.completeIfEnded() {
		return true, nil
	}
	if c.goal == nil && c.pausedAndEmpty() {
		c.waitPaused(ctx)
		return false, nil
	}
	if err := c.connect(ctx); err != nil {
		return c.fetchFailed(ctx, err)
	}
	for ctx.Err() == nil {
		if c.completeIfEnded() {
			return true, nil
		}
		c.adoptBlocks()
		if c.reconnect.Swap(false) || !c.rt.isCurrent(c.src) {
			c.closeReader()
			return false, nil
		}
		if c.goal == nil {
			if c.hasEndResponse() && c.awaitEndResponse(ctx, instance.ProposeTimeout) {
				return true, nil
			}
			if reason := c.flushReason(); reason != "" && c.endAtThreshold(ctx, reason) {
				return true, nil
			}
			if to := c.skipTo(); to != "" {
				return c.skip(ctx, to)
			}
			if c.paused() {
				c.waitPaused(ctx)
				return false, nil
			}
			if c.waitIfOutdated(ctx) || c.waitForMemory(ctx) || c.waitForRateLimit(ctx) || c.waitForKeyIndex(ctx) {
				continue
			}
		}
		batch, err := c.fetch(ctx)
		switch {
		case err != nil:
			return c.fetchFailed(ctx, err)
		case batch == nil:
			c.keys.TryAdvance(c.live) // the index may have been busy earlier
			continue
		}
		if err := c.processBatch(batch); err != nil {
			return false, err
		}
		c.markHealthy(ctx)
	}
	return false, ctx.Err()
}

func (c *Consumer) connect(ctx context.Context) error {
	src, err := c.rt.open(ctx)
	if err != nil {
		return err
	}
	if c.src != src {
		c.closeReader()
	}
	c.releaseStream()
	c.src = src
	if err := c.boundWatermark(ctx); err != nil {
		return err
	}
	if c.reader == nil {
		c.reader, err = c.src.Open(ctx, c.seg.Partition, c.position())
	}
	return err
}

func (c *Consumer) fetchFailed(ctx context.Context, err error) (done bool, _ error) {
	var out *ingest.OutOfRangeError
	var other *ingest.ReplacedError
	if c.goal == nil && errors.As(err, &out) && c.observedDurable() {
		return true, nil
	}
	switch {
	case errors.Is(err, ingest.ErrEndOfPartition):
		return c.endPartition(ctx)
	case c.goal != nil && (errors.As(err, &out) || errors.As(err, &other)):
		c.abandon(c.goal, err)
		return true, nil
	case errors.As(err, &out):
		return c.handleOutOfRange(ctx, out)
	case errors.As(err, &other):
		return c.switchStream(ctx, other)
	case c.h.Refilling.Load() && c.copyJournalFromPeer(ctx): // a replica may have the rows but not the block
		return true, nil
	}
	return false, err
}

// fetch waits for the next batch. It returns nil, nil if it is interrupted, the poll times out, or
// the flush deadline passes.
func (c *Consumer) fetch(ctx context.Context) (*ingest.RawBatch, error) {
	wait := time.Second
	if c.seg.Partition == api.WritePartition { // a commit ends the wait
		wait *= instance.PollMultiplier(c.env.View.State())
	}
	if c.records > 0 && c.goal == nil {
		wait = min(wait, max(c.flushDeadline().Sub(c.env.Now()), 10*time.Millisecond))
	}
	fctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	c.interrupt.Store(&cancel)
	if c.goal == nil && (c.endedSeg.Load() != nil || c.hasEndResponse() || c.outdated()) {
		return nil, nil
	}
	start, heard := time.Now(), c.lastResponse()
	b, err := c.nextBatch(fctx)
	if err != nil && fctx.Err() != nil && ctx.Err() == nil && errors.Is(err, fctx.Err()) {
		c.idle(heard)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if c.fetchedAt = heard; heard.IsZero() {
		c.fetchedAt = start
	}
	c.env.Metrics.Steps.WithLabelValues(metrics.StepFetch).Observe(time.Since(start).Seconds())
	if c.goal != nil {
		return truncateBatch(b, ingest.Offset(c.goal.EndOffset)), nil
	}
	if seg := c.endReachedInState(); seg != nil {
		c.NotifyEnded(seg)
		return nil, nil
	}
	if c.outdated() {
		c.parts = append(c.parts, b) // Needed if another replica ends the segment after these records.
		return nil, nil
	}
	return b, nil
}

// outdated reports whether the table's schema has changed since a stream segment was opened. Such a
// segment takes no more records, because its decoder would discard the values of new columns. The
// controller ends the segments of the write partition itself.
func (c *Consumer) outdated() bool {
	return c.seg.Partition != api.WritePartition && c.rt.Def().Schema.Version > c.seg.SchemaVersion
}

// waitIfOutdated pauses the consumer briefly if its segment is outdated, and reports whether it did.
func (c *Consumer) waitIfOutdated(ctx context.Context) bool {
	if !c.outdated() {
		return false
	}
	c.pause(ctx, 100*time.Millisecond)
	return true
}

// endReachedInState returns the segment of a write partition if the log has ended it at the
// consumer's position, and nil otherwise. The reader watches the state itself, so it can return a
// block of the next segment before reconcile reports the end. That block may have other columns.
func (c *Consumer) endReachedInState() *pb.Segment {
	if c.seg.Partition != api.WritePartition {
		return nil
	}
	seg := c.env.View.State().Segment(c.seg.TableId, c.seg.Name)
	if seg == nil || seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || c.next < ingest.Offset(seg.EndOffset) {
		return nil
	}
	return seg
}

// streamConfig returns the current stream config. Thresholds can change while a segment is
// consuming.
func (c *Consumer) streamConfig() *schema.StreamConfig { return streamOf(c.rt.Def()) }

// processBatch decodes a batch, publishes its rows together with its offset, and updates the
// report.
func (c *Consumer) processBatch(b *ingest.RawBatch) error {
	if err := c.withCPUSlot(b, func() (err error) { b, err = c.appendPrefix(b); return err }); err != nil {
		return err
	}
	if c.first == 0 && len(b.Records) > 0 {
		c.first = min(b.Records[0].Timestamp, c.env.Now().UnixMicro())
		c.journal.first.Store(c.first)
	}
	c.limiter.Add(c.env.Now(), len(b.Records), c.rateLimit())
	c.keys.TryAdvance(c.live)
	c.h.Account(c.live.Bytes())
	c.checkWatermark(b)
	if c.refilled() {
		c.endRefill()
	}
	c.svc.segments.NotifyRows()
	c.observeBatch(b, newestArrival(b))
	c.unmatched = c.rt.Fields.Observe(c.table.Schema, &c.out, c.unmatched, c.env.Now())
	return nil
}

// nextBatch returns the next part of a split batch, or fetches a new batch.
func (c *Consumer) nextBatch(ctx context.Context) (b *ingest.RawBatch, err error) {
	if len(c.parts) == 0 {
		return c.reader.Fetch(ctx)
	}
	b, c.parts = c.parts[len(c.parts)-1], c.parts[:len(c.parts)-1]
	return b, nil
}

// appendPrefix appends as much of a batch as can be decoded at once, and returns that part. The
// rest is queued as separate batches, so the segment can end between them.
func (c *Consumer) appendPrefix(b *ingest.RawBatch) (*ingest.RawBatch, error) {
	start := time.Now()
	for c.dec.Decode(b.Records, &c.out); c.out.TooLarge; c.dec.Decode(b.Records, &c.out) {
		var rest *ingest.RawBatch
		b, rest = b.Halves()
		c.parts = append(c.parts, rest)
	}
	return b, c.append(b, start)
}

// append appends the rows of a batch whose decoding began at start.
func (c *Consumer) append(b *ingest.RawBatch, start time.Time) error {
	m := c.env.Metrics
	if err := c.mergeRows(); err != nil {
		c.closeReader()
		return fmt.Errorf("segment %s: %w", c.seg.Name, err)
	}
	decoded := time.Now()
	m.Steps.WithLabelValues(metrics.StepDecode).Observe(decoded.Sub(start).Seconds())
	marks := c.marks(b)
	c.persistWatermark(c.live.Rows() + uint32(c.out.Rows.N))
	if err := c.appendRows(); err != nil {
		// No row was appended. If the segment is full, the next segment rereads the batch.
		c.full = errors.Is(err, mutable.ErrFull)
		c.closeReader()
		return fmt.Errorf("segment %s: %w", c.seg.Name, err)
	}
	c.markProposals(b)
	commit := mutable.Commit{
		NextOffset: string(b.Next), Records: uint64(len(b.Records)), Rejected: uint64(len(c.out.Rejected) + c.blockRejections().Count),
		Mark: b.Mark, Errors: c.rowErrors(b), Marks: marks, MaxArrivalMicros: newestArrival(b),
	}
	if err := c.live.Commit(commit); err != nil {
		return err
	}
	m.Steps.WithLabelValues(metrics.StepAppend).Observe(time.Since(decoded).Seconds())
	c.meterBatch(b, time.Since(start))
	c.next = b.Next
	if b.Mark != "" {
		c.mark = b.Mark
	}
	c.records += commit.Records
	c.rejected += commit.Rejected
	return nil
}

func (c *Consumer) appendRows() error {
	if c.out.Runs != nil {
		return c.live.AppendRuns(c.out.Rows.N, c.out.Runs)
	}
	return c.live.Append(&c.out.Rows)
}

func newestArrival(b *ingest.RawBatch) int64 {
	if len(b.Records) == 0 {
		return 0
	}
	return b.Records[len(b.Records)-1].Timestamp
}
