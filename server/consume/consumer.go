package consume

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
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
	appender
	svc     *Service
	rt      *tableRuntime
	h       *segstore.Handle
	cancel  context.CancelFunc
	done    chan struct{}
	journal journalState
	// endedSeg is the segment in the cluster state, once it has an end offset there. interrupt
	// cancels the current fetch or pause.
	endedSeg  atomic.Pointer[pb.Segment]
	interrupt atomic.Pointer[context.CancelFunc]

	// The fields below are owned by the consumer's goroutine.
	completion completion
	src        *tableStream // the table's shared stream connection; nil until the consumer first connects
	limiter    streams.RateLimiter
	lateRows   boundaryCheck
	// refillTo is the sequence number after the last SQL write that was committed when the consumer
	// started. A new replica is not ready until it gets there; see beginRefill.
	refillTo uint64
	// watermark is the position that the consumer must reach before the segment is queryable, so
	// that queries never lose rows they have already seen. It is nil once the segment is queryable.
	watermark         *watermark
	pendingSkip       *offsetSkip // offsets to skip before the next segment, or nil
	stopped           bool        // consumption has stopped because the stream lacks the next offset
	wasIdle           bool        // the latest fetch returned no batch
	backlogged        bool        // the latest batch was far from the end of the stream
	stops             stopReporter
	failedResume      int64 // timestamp of an operator's resume request that could not be applied
	firstRecordMicros int64 // stream timestamp of the first record, µs, 0 until there is one

	commitRequest commitRequest // progress of a forced commit; see hasRowsBeforeRequest

	// unmatched counts the record fields without a matching column that have already been reported
	// to rt.Fields.
	unmatched int

	// fetchedAt is a lower bound on when the stream returned the last batch, which may have been
	// buffered since.
	fetchedAt time.Time

	// switchTimer delays the switch when the source reports the ID of a previously consumed stream,
	// which may be stale metadata; see streams.SwitchDelay.
	switchTimer streams.SwitchTimer

	forced    atomic.Bool // seal early to free memory
	reconnect atomic.Bool // the stream may have been replaced, so reconnect
	stuck     atomic.Bool // reopening the stream did not help
	sawGap    atomic.Bool // the stream has answered that the next records have expired

	reporter *progressReporter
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
		safego.Go(&s.env.WG, launch, launched) // replaying a journal is slow, so do it in the background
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
		appender: newAppender(s.env, table, seg, live, dec), completion: completion{catchUpTime: s.CatchUpTime},
		svc: s, rt: rt, h: s.segments.NewHandle(t, seg, segstore.StateConsuming),
		cancel: cancel, done: make(chan struct{}),
		reporter: newProgressReporter(rt, seg), stops: stopReporter{env: s.env, tableName: table.Name, seg: seg},
	}
	c.beforePublish = c.persistWatermark
	if !schema.IsWritePartition(seg.Partition) {
		c.reader.Tracker = rt.Track(seg.Partition, time.UnixMicro(seg.CreatedMicros))
	}
	c.keys = s.keys.Attach(c.h, t.Def)
	c.keys.RewindTo(seg.FirstSeq + uint64(live.Rows()))
	c.h.SetConsuming(live, j)
	c.journal.file = j
	c.h.Cold.Store(from.cold)
	c.h.Saved.Store(from.saved)
	c.restoreNote(rows)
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
	if c.watermark.unknown() {
		c.persistWatermarkUnknown(true)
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
	c.reader.Close()
	c.reporter.setState(streams.ConsumerStuck, err)
	c.env.Metrics.StepErrors.WithLabelValues(metrics.StepFetch).Inc()
	c.env.Log.Error("consumption stopped", "table", c.table.Name, "partition", c.seg.Partition, "err", err)
	for ctx.Err() == nil {
		if end := c.endedSeg.Load(); end != nil {
			c.abandon(end, err)
			return
		}
		retry.Sleep(ctx, time.Second)
	}
}

// finish releases the consumer's resources and unregisters it.
func (c *Consumer) finish() {
	c.reader.Close()
	c.releaseStream()
	c.closeJournal()
	c.clearStopped()
	c.svc.removeConsumer(c)
	if !c.svc.consumes(c.table.ID, c.seg.Partition) {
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
	if !table.Source().AcceptsSQL() {
		dec, err = transform.NewDecoder(table.Config, table.Schema, transform.Options(table))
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
	var wait retry.Backoff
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
		c.reader.Close()
		if errors.Is(err, instance.ErrNoTable) { // the table was dropped, and reconcile is about to stop this consumer
			c.pause(ctx, wait.Next())
			continue
		}
		if errors.Is(err, ingest.ErrUnknownPartition) {
			c.clearUnknownWatermark()
			c.reporter.setState(streams.ConsumerNoPartition, err)
			c.pause(ctx, wait.Next())
			continue
		}
		c.reporter.setState(streams.ConsumerRetrying, err)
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
	if c.endedSeg.Load() == nil || c.completion.catchingUp() {
		<-pctx.Done()
	}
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
	if !c.completion.catchingUp() && c.pausedAndEmpty() {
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
			c.reader.Close()
			return false, nil
		}
		if !c.completion.catchingUp() {
			if c.completion.hasResponse() && c.awaitEndResponse(ctx, instance.ProposeTimeout) {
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
			c.keys.TryAdvance(c.live) // retry, because the primary-key index may have been locked earlier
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
		c.reader.Close()
	}
	c.releaseStream()
	c.src = src
	if err := c.boundWatermark(ctx); err != nil {
		return err
	}
	return c.reader.Open(ctx, c.src, c.seg.Partition, c.position())
}

func (c *Consumer) fetchFailed(ctx context.Context, err error) (done bool, _ error) {
	var out *ingest.OutOfRangeError
	var other *ingest.ReplacedError
	if !c.completion.catchingUp() && errors.As(err, &out) && c.completeIfDurable() {
		return true, nil
	}
	switch {
	case errors.Is(err, ingest.ErrEndOfPartition):
		return c.endPartition(ctx)
	case c.completion.catchingUp() && (errors.As(err, &out) || errors.As(err, &other)):
		c.abandon(c.completion.goal, err)
		return true, nil
	case errors.As(err, &out):
		return c.handleOutOfRange(ctx, out)
	case errors.As(err, &other):
		return c.switchStream(ctx, other)
	case c.h.Refilling.Load() && c.copyJournalFromPeer(ctx):
		// The block could not be fetched, but another replica had the rows in its journal.
		return true, nil
	}
	return false, err
}

// fetch waits for the next batch. It returns nil, nil if it is interrupted, the poll times out, or
// the flush deadline passes.
func (c *Consumer) fetch(ctx context.Context) (*ingest.RawBatch, error) {
	wait := time.Second
	if schema.IsWritePartition(c.seg.Partition) {
		// A commit wakes the reader immediately, so a longer timeout adds no latency.
		wait *= instance.PollMultiplier(c.env.View.State())
	}
	if c.wasIdle {
		wait = alignedWait(time.Now(), wait)
	}
	if c.records > 0 && !c.completion.catchingUp() {
		wait = min(wait, max(time.Until(c.flushDeadline()), 10*time.Millisecond))
	}
	fctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	c.interrupt.Store(&cancel)
	if !c.completion.catchingUp() && (c.endedSeg.Load() != nil || c.completion.hasResponse() || c.outdated()) {
		return nil, nil
	}
	start := time.Now()
	heard, tracked := c.reader.LastResponse()
	b, idle, err := c.reader.Fetch(fctx)
	c.wasIdle = idle
	if idle && ctx.Err() == nil {
		c.reporter.recordIdleFetch(heard, tracked, c.markCaughtUp)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if c.fetchedAt = heard; heard.IsZero() {
		c.fetchedAt = start
	}
	c.env.Metrics.Steps.WithLabelValues(metrics.StepFetch).Observe(time.Since(start).Seconds())
	if c.completion.catchingUp() {
		return truncateBatch(b, ingest.Offset(c.completion.goal.EndOffset)), nil
	}
	if seg := c.endReachedInState(); seg != nil {
		c.NotifyEnded(seg)
		return nil, nil
	}
	if c.outdated() {
		// Keep the batch. This segment still needs it if another replica picks an end offset after
		// these records.
		c.reader.Unread(b)
		return nil, nil
	}
	return b, nil
}

// outdated reports whether the table's schema has changed since a stream segment was opened. Such a
// segment takes no more records, because its decoder would discard the values of new columns. The
// controller ends the segments of the write partition itself.
func (c *Consumer) outdated() bool {
	return !schema.IsWritePartition(c.seg.Partition) && c.rt.Def().Schema.Version > c.seg.SchemaVersion
}

// waitIfOutdated pauses the consumer briefly if its segment is outdated, and reports whether it did.
func (c *Consumer) waitIfOutdated(ctx context.Context) bool {
	if !c.outdated() {
		return false
	}
	c.pause(ctx, 100*time.Millisecond)
	return true
}

// endReachedInState returns the consumer's segment if it belongs to a write partition, has ended in
// the cluster state, and has been read to its end. Otherwise it returns nil. The reader watches the
// cluster state directly, so it can return a block of the next segment, possibly with different
// columns, before the reconcile loop reports the end.
func (c *Consumer) endReachedInState() *pb.Segment {
	if !schema.IsWritePartition(c.seg.Partition) {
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
	if c.firstRecordMicros == 0 && len(b.Records) > 0 {
		c.firstRecordMicros = min(b.Records[0].Timestamp, time.Now().UnixMicro())
		c.journal.first.Store(c.firstRecordMicros)
	}
	c.limiter.Add(time.Now(), len(b.Records), c.rateLimit())
	c.keys.TryAdvance(c.live)
	c.h.Account(c.live.Bytes())
	c.checkWatermark(b)
	if c.refilled() {
		c.endRefill()
	}
	c.svc.segments.NotifyRows()
	c.observeBatch(b, newestArrival(b))
	c.unmatched = c.rt.Fields.Observe(c.table.Schema, &c.out, c.unmatched, time.Now())
	c.rt.AddUnknownColumns(c.table.Schema, &c.out)
	return nil
}
