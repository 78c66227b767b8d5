package server

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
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
	"github.com/alluviumdb/alluvium/server/transform"
)

// Consumer states, as reported in heartbeats and system.consumers.
const (
	consumerCatchingUp = "CATCHING_UP"
	consumerConsuming  = "CONSUMING"
	consumerRetrying   = "RETRYING"
	consumerStoppedGap = "STOPPED_GAP"
	consumerEnded      = "ENDED"
	consumerPaused     = "PAUSED"
	consumerStuck      = "STUCK"     // stalled despite available records, or panicked
	consumerNoStream   = "NO_STREAM" // the table's stream has never been read
	// consumerNoPartition is not a failure: the stream was recreated with fewer partitions and may
	// gain more.
	consumerNoPartition = "NO_PARTITION"
)

// consumer reads one partition into one consuming segment, from the start offset to the agreed end.
// One goroutine runs it; its exported methods are safe to call from others.
//
// INVARIANT: every record is in exactly one segment. Rows and their offset are published
// atomically, and the next segment starts at the end offset in the Raft log. If the response to
// EndSegment is lost, the consumer continues and later truncates at whichever proposal won.
type consumer struct {
	limiter     rateLimiter
	env         *serverEnv
	svc         *tableSet
	rt          *tableRuntime
	table       *schema.Table
	seg         *pb.Segment
	h           *handle
	live        *mutable.Segment
	dec         ingest.Decoder
	keys        *keySet        // nil unless the table is an upsert or dedup table
	merger      *upsert.Merger // nil if rows are appended unchanged
	replayIndex *upsert.Index  // index as of the segment's start; set only for a replay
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

	unmatched int // fields of the decoder that rt.fields has seen

	// other is a previously consumed stream that the source has reported again since otherSince.
	other      string
	otherSince time.Time

	forced    atomic.Bool // seal early to free memory
	reconnect atomic.Bool // the stream may have been replaced, so reconnect
	stuck     atomic.Bool // reopening the stream did not help

	mu        sync.Mutex // guards the fields below
	lastState string     // the state in the last report
	report    pb.ConsumerReport
	rate      rateMeter
	newest    int64     // stream timestamp of the newest visible record, µs
	startedAt time.Time // when the consumer was started
	asOf      time.Time // when the stream last reported the lag; zero if never
	// fetchedAt is a lower bound on when the stream returned the last batch, which may have been
	// buffered since.
	fetchedAt time.Time
}

// proposal is an end offset that this replica has proposed.
type proposal struct {
	end   ingest.Offset
	first uint64 // sequence number of the next segment if it begins here
	// marks are the sequence marks that the next segment would have.
	marks []segment.SeqMark
}

// hardBound is the multiple of its flush thresholds to which a segment may grow while the
// controller is unavailable.
const hardBound = 2

// startConsumer starts consuming a segment that is assigned to this server. It does nothing while
// the partition's previous segment is still consuming, because the rows past that segment's end
// would be visible twice. A failure to open the segment is reported, and later calls retry it with
// backoff.
func (s *tableSet) startConsumer(t *clusterview.Table, seg *pb.Segment) {
	rt := s.runtime(t.Def.ID)
	if rt == nil || s.consumes(seg.TableId, seg.Partition) || !s.env.tasks.begin(seg.Name) {
		return
	}
	launch := func() error { return s.launch(rt, t, seg, &handoff{cold: true}) }
	launched := func(err error) {
		err = stepFailed(stepOpen, err)
		s.env.tasks.end(seg.Name, err)
		if err != nil {
			s.env.taskFailed(seg.Name, err)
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
func (s *tableSet) launch(rt *tableRuntime, t *clusterview.Table, seg *pb.Segment, from *handoff) error {
	if s.env.draining.Load() {
		return nil
	}
	table, cfg, dec, err := segmentConfig(t, seg)
	if err != nil {
		return err
	}
	cfg.Format = s.env.segmentFormat()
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
	ctx, cancel := context.WithCancel(rt.ctx)
	c := &consumer{
		env: s.env, svc: s, rt: rt, table: table, seg: seg, live: live, dec: dec, cancel: cancel,
		done: make(chan struct{}), next: ingest.Offset(seg.StartOffset), mark: seg.StartMark, startedAt: s.env.Now(),
		h: s.segments.newHandle(t, seg, stateConsuming, s.env.Now()), merger: newMerger(table),
	}
	c.keys = s.keys.attach(c.h, t.Def)
	c.keys.rewindTo(seg.FirstSeq + uint64(live.Rows()))
	c.h.setConsuming(live, j)
	c.journal.file = j
	c.h.cold.Store(from.cold)
	c.h.saved.Store(from.saved)
	c.report = pb.ConsumerReport{TableId: table.ID, Partition: seg.Partition, Segment: seg.Name, State: consumerCatchingUp,
		OffsetText: seg.StartOffsetText, LagRecords: -1, LagMillis: -1, FreshnessMillis: -1, LossHorizonMillis: -1}
	c.resume(rows)
	c.h.account(live.Bytes())
	c.initWatermark(rows)
	if from.cold || from.refilling {
		c.beginRefill(t, rows)
	}
	if !s.addConsumer(c) {
		cancel()
		c.h.drop()
		j.Close()
		return nil
	}
	s.segments.add(c.h)
	safego.Go(&s.env.WG, func() error { c.run(ctx); return nil }, func(err error) {
		defer s.env.requestReconcile()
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
func (c *consumer) halt(ctx context.Context, err error) {
	c.closeReader()
	c.setState(consumerStuck, err)
	c.env.metrics.stepErrors.WithLabelValues(stepFetch).Inc()
	c.env.log.Error("consumption stopped", "table", c.table.Name, "partition", c.seg.Partition, "err", err)
	for ctx.Err() == nil {
		if end := c.endedSeg.Load(); end != nil {
			c.abandon(end, err)
			return
		}
		sleep(ctx, time.Second)
	}
}

// finish releases the consumer's resources and unregisters it.
func (c *consumer) finish() {
	c.closeReader()
	c.releaseStream()
	c.closeJournal()
	c.clearStopped()
	ts := c.svc
	ts.removeConsumer(c)
	if !ts.consumes(c.table.ID, c.seg.Partition) {
		c.env.metrics.deletePartition(c.table.Name, c.seg.Partition)
	}
}

// segmentConfig returns the table definition, mutable segment config and decoder for a consuming
// segment. It uses the schema version that the segment was opened with, so every replica and every
// replay produces the same rows.
func segmentConfig(t *clusterview.Table, seg *pb.Segment) (*schema.Table, mutable.Config, ingest.Decoder, error) {
	var none mutable.Config
	table, err := t.At(seg.SchemaVersion)
	if err != nil {
		return nil, none, nil, err
	}
	var dec ingest.Decoder = &writeDecoder{fields: table.Schema.Fields}
	if cfg := table.Config; cfg.Consumes() {
		dec, err = transform.NewDecoder(cfg, table.Schema, transform.Options(table))
	}
	return table, mutable.Config{
		Name: seg.Name, Table: table, Partition: seg.Partition, FirstSeq: seg.FirstSeq,
		StartOffset: string(seg.StartOffset), CreatedMicros: seg.CreatedMicros,
	}, dec, err
}

// wake interrupts the current fetch or pause.
func (c *consumer) wake() {
	if cancel := c.interrupt.Load(); cancel != nil {
		(*cancel)()
	}
}

// tableID returns the ID of the consumer's table.
func (c *consumer) tableID() uint32 { return c.table.ID }

// name returns the name of the consumer's segment.
func (c *consumer) name() string { return c.seg.Name }

// run consumes until the segment ends or ctx is canceled. It retries stream errors with backoff.
func (c *consumer) run(ctx context.Context) {
	c.env.log.Info("consuming", "table", c.table.Name, "partition", c.seg.Partition, "segment", c.seg.Name, "offset", c.seg.StartOffsetText)
	var wait backoff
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
			wait.reset()
		}
		c.closeReader()
		if errors.Is(err, errNoTable) { // the table was dropped, and reconcile is about to stop this consumer
			c.pause(ctx, wait.next())
			continue
		}
		if errors.Is(err, ingest.ErrUnknownPartition) {
			c.clearUnknownWatermark()
			c.setState(consumerNoPartition, err)
			c.pause(ctx, wait.next())
			continue
		}
		c.setState(consumerRetrying, err)
		c.env.metrics.stepErrors.WithLabelValues(stepFetch).Inc()
		c.env.log.Warn("consumption interrupted", "table", c.table.Name, "partition", c.seg.Partition, "err", err)
		c.pause(ctx, wait.next())
	}
}

// pause sleeps for d, or until the consumer is woken or learns the segment's end.
func (c *consumer) pause(ctx context.Context, d time.Duration) {
	pctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	c.interrupt.Store(&cancel)
	if c.endedSeg.Load() == nil || c.goal != nil {
		<-pctx.Done()
	}
}

func (c *consumer) closeReader() {
	if c.reader != nil {
		c.reader.Close()
		c.reader = nil
	}
	c.parts = nil
}

func (c *consumer) releaseStream() {
	if c.src != nil {
		c.rt.release(c.src)
	}
}

// consume reads from the current offset until the segment ends (done), an error occurs, or the
// stream must be reopened (false, nil).
func (c *consumer) consume(ctx context.Context) (done bool, err error) {
	c.keys.tryAdvance(c.live) // index the restored rows even if no record arrives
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
			if c.hasEndResponse() && c.awaitEndResponse(ctx, proposeTimeout) {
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
			c.keys.tryAdvance(c.live) // the index may have been busy earlier
			continue
		}
		if err := c.processBatch(batch); err != nil {
			return false, err
		}
		c.markHealthy(ctx)
	}
	return false, ctx.Err()
}

func (c *consumer) connect(ctx context.Context) error {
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

func (c *consumer) fetchFailed(ctx context.Context, err error) (done bool, _ error) {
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
	case c.h.refilling.Load() && c.copyJournalFromPeer(ctx): // a replica may have the rows but not the block
		return true, nil
	}
	return false, err
}

// fetch waits for the next batch. It returns nil, nil if it is interrupted, the poll times out, or
// the flush deadline passes.
func (c *consumer) fetch(ctx context.Context) (*ingest.RawBatch, error) {
	wait := time.Second
	if c.seg.Partition == api.WritePartition { // a commit ends the wait
		wait *= pollMultiplier(c.env.view.State())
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
	c.env.metrics.steps.WithLabelValues(stepFetch).Observe(time.Since(start).Seconds())
	if c.goal != nil {
		return truncateBatch(b, ingest.Offset(c.goal.EndOffset)), nil
	}
	if seg := c.endReachedInState(); seg != nil {
		c.notifyEnded(seg)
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
func (c *consumer) outdated() bool {
	return c.seg.Partition != api.WritePartition && c.rt.Def().Schema.Version > c.seg.SchemaVersion
}

// waitIfOutdated pauses the consumer briefly if its segment is outdated, and reports whether it did.
func (c *consumer) waitIfOutdated(ctx context.Context) bool {
	if !c.outdated() {
		return false
	}
	c.pause(ctx, 100*time.Millisecond)
	return true
}

// endReachedInState returns the segment of a write partition if the log has ended it at the
// consumer's position, and nil otherwise. The reader watches the state itself, so it can return a
// block of the next segment before reconcile reports the end. That block may have other columns.
func (c *consumer) endReachedInState() *pb.Segment {
	if c.seg.Partition != api.WritePartition {
		return nil
	}
	seg := c.env.view.State().Segment(c.seg.TableId, c.seg.Name)
	if seg == nil || seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || c.next < ingest.Offset(seg.EndOffset) {
		return nil
	}
	return seg
}

// streamConfig returns the current stream config. Thresholds can change while a segment is
// consuming.
func (c *consumer) streamConfig() *schema.StreamConfig { return streamOf(c.rt.Def()) }

// flushDeadline returns when the segment reaches its time threshold, measured from its creation or
// its first record, whichever is later.
func (c *consumer) flushDeadline() time.Time {
	d := c.streamConfig().FlushTime
	if d == 0 {
		d = schema.DefaultFlushTime
	}
	return time.UnixMicro(max(c.seg.CreatedMicros, c.first)).Add(d)
}

// flushReason returns why the segment should end now, or "". Below hardBound, it returns "" while a
// proposal is pending or was sent very recently.
func (c *consumer) flushReason() string {
	if c.pendingEnd != nil && !c.exceeds(hardBound) {
		return ""
	}
	if !c.lastTry.IsZero() && time.Since(c.lastTry) < 500*time.Millisecond && !c.exceeds(hardBound) {
		return ""
	}
	cfg := c.streamConfig()
	switch {
	case c.full:
		return "full"
	case c.rt.Def().Schema.Version > c.seg.SchemaVersion && !c.defersToReplicas():
		return "schema"
	case c.commitRequested() && c.hasRowsBeforeRequest():
		return "force"
	case c.records == 0:
		return ""
	case c.paused():
		return "pause"
	case c.forced.Load():
		return "memory"
	case c.live.Rows() >= uint32(flushRows(cfg)):
		return "rows"
	case c.live.PackedBytes() >= flushBytes(cfg, c.seg.Partition):
		return "bytes"
	case c.seg.Partition == api.WritePartition && c.records >= maxWriteBlocks:
		return "blocks"
	case !c.env.Now().Before(c.flushDeadline()) && !c.defersToReplicas():
		return "time"
	}
	return ""
}

func flushRows(cfg *schema.StreamConfig) int {
	if cfg.FlushRows > 0 {
		return cfg.FlushRows
	}
	return schema.DefaultFlushRows
}

// flushBytes returns the size threshold. The default is staggered by partition, because partitions
// fill at the same rate and would otherwise all be built at once.
func flushBytes(cfg *schema.StreamConfig, partition uint32) int64 {
	if cfg.FlushBytes > 0 {
		return cfg.FlushBytes
	}
	if partition == api.WritePartition {
		return schema.DefaultFlushBytes
	}
	// Bit reversal spreads the first n partitions evenly for any n.
	return schema.DefaultFlushBytes - schema.DefaultFlushBytes*int64(bits.Reverse8(uint8(partition)))/512
}

// exceeds reports whether the segment has reached the given multiple of its row or size threshold.
func (c *consumer) exceeds(times int) bool {
	cfg := c.streamConfig()
	return c.full || int64(c.live.Rows()) >= int64(times)*int64(flushRows(cfg)) || c.live.PackedBytes() >= int64(times)*flushBytes(cfg, c.seg.Partition)
}

// processBatch decodes a batch, publishes its rows together with its offset, and updates the
// report.
func (c *consumer) processBatch(b *ingest.RawBatch) error {
	if err := c.withCPUSlot(b, func() (err error) { b, err = c.appendPrefix(b); return err }); err != nil {
		return err
	}
	if c.first == 0 && len(b.Records) > 0 {
		c.first = min(b.Records[0].Timestamp, c.env.Now().UnixMicro())
		c.journal.first.Store(c.first)
	}
	c.limiter.add(c.env.Now(), len(b.Records), c.rateLimit())
	c.keys.tryAdvance(c.live)
	c.h.account(c.live.Bytes())
	c.checkWatermark(b)
	if c.refilled() {
		c.endRefill()
	}
	c.svc.segments.notifyRows()
	c.observeBatch(b, newestArrival(b))
	c.unmatched = c.rt.fields.observe(c.table.Schema, &c.out, c.unmatched, c.env.Now())
	return nil
}

// nextBatch returns the next part of a split batch, or fetches a new batch.
func (c *consumer) nextBatch(ctx context.Context) (b *ingest.RawBatch, err error) {
	if len(c.parts) == 0 {
		return c.reader.Fetch(ctx)
	}
	b, c.parts = c.parts[len(c.parts)-1], c.parts[:len(c.parts)-1]
	return b, nil
}

// appendPrefix appends as much of a batch as can be decoded at once, and returns that part. The
// rest is queued as separate batches, so the segment can end between them.
func (c *consumer) appendPrefix(b *ingest.RawBatch) (*ingest.RawBatch, error) {
	start := time.Now()
	for c.dec.Decode(b.Records, &c.out); c.out.TooLarge; c.dec.Decode(b.Records, &c.out) {
		var rest *ingest.RawBatch
		b, rest = b.Halves()
		c.parts = append(c.parts, rest)
	}
	return b, c.append(b, start)
}

// append appends the rows of a batch whose decoding began at start.
func (c *consumer) append(b *ingest.RawBatch, start time.Time) error {
	m := c.env.metrics
	if err := c.mergeRows(); err != nil {
		c.closeReader()
		return fmt.Errorf("segment %s: %w", c.seg.Name, err)
	}
	decoded := time.Now()
	m.steps.WithLabelValues(stepDecode).Observe(decoded.Sub(start).Seconds())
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
	m.steps.WithLabelValues(stepAppend).Observe(time.Since(decoded).Seconds())
	c.meterBatch(b, time.Since(start))
	c.next = b.Next
	if b.Mark != "" {
		c.mark = b.Mark
	}
	c.records += commit.Records
	c.rejected += commit.Rejected
	return nil
}

func (c *consumer) appendRows() error {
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
