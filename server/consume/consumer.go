package consume

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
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
	owner   string // the table's owner when the consumer started
	svc     *Service
	rt      *tableRuntime
	h       *segstore.Handle
	cancel  context.CancelFunc
	done    chan struct{}
	journal journalState
	// endedSeg is the segment in the cluster state, once it has an end offset there.
	endedSeg atomic.Pointer[pb.Segment]

	// The fields below are owned by the consumer's goroutine.
	completion completion
	src        ingest.Source // the table's shared stream connection; nil until the consumer first connects
	lateRows   boundaryCheck
	// refillTo is the sequence number after the last SQL write that was committed when the consumer
	// started. A new replica is not ready until it gets there; see beginRefill.
	refillTo uint64
	// watermark is the position that the consumer must reach before the segment is queryable, so
	// that queries never lose rows they have already seen. It is nil once the segment is queryable.
	watermark    *watermark
	pendingSkip  *offsetSkip // offsets to skip before the next segment, or nil
	stopped      bool        // consumption has stopped because the stream lacks the next offset
	blockRefused bool        // the next batch has been fetched before, but had to wait for memory
	overdrawn    int         // bytes appended during the current pause; see tableOverdraft
	stops        stopReporter
	failedResume int64 // timestamp of an operator's resume request that could not be applied

	trailing       bool      // a serving replica had more rows; see followServing
	nextComparison time.Time // when compareWithServing may next be called

	checkedEnd    ingest.Offset // see keysAreInPlace
	commitRequest commitRequest // progress of a forced commit; see hasRowsBeforeRequest

	// switchTimer delays the switch when the source reports the ID of a previously consumed stream,
	// which may be stale metadata; see streams.SwitchDelay.
	switchTimer streams.SwitchTimer

	firstRecordMicros atomic.Int64 // stream timestamp of the first record, µs, 0 until there is one

	forced    atomic.Bool // seal early to free memory
	reconnect atomic.Bool // the stream may have been replaced, so reconnect
	sawGap    atomic.Bool // the stream has answered that it no longer has the next records

	progress *streams.Progress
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

// launch starts a consumer for seg unless the segment is loaded. Rows carried over from the previous
// segment become its first rows. The caller must have begun the segment's task.
func (s *Service) launch(rt *tableRuntime, t *clusterview.Table, seg *pb.Segment, from *handoff) error {
	if s.env.Draining.Load() || s.segments.Get(seg.Name) != nil {
		return nil
	}
	table, cfg, dec, err := SegmentConfig(t, seg)
	if err != nil {
		return err
	}
	j, live, rows, err := s.OpenJournal(seg, cfg, seg.EndOffset)
	if err != nil {
		return err
	}
	if from.carried.fits(table) && live.Rows() == 0 {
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
		progress: rt.stream.Track(seg.Partition, seg.Name, seg.StartOffsetText), stops: stopReporter{env: s.env, tableName: table.Name, seg: seg},
	}
	c.reader, c.beforePublish = rt.stream.NewReader(seg.Partition), c.persistWatermark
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
	c.owner = s.env.OwnerOf(seg.TableId)
	c.h.AccountTo(c.owner, c.heldBytes())
	c.initWatermark(rows)
	if from.cold || from.refilling {
		c.beginRefill(t, rows)
	}
	if !s.addConsumer(c) {
		cancel()
		c.progress.Untrack()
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
	c.progress.SetState(streams.ConsumerStuck, err)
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
	c.cancel() // or the table's context would retain the consumer's
	c.reader.Release()
	c.closeJournal()
	c.clearStopped()
	c.svc.removeConsumer(c)
	c.progress.Untrack()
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
		PathCacheBytes: resource.Process().Consuming / 2,
	}, dec, err
}

// TableID returns the ID of the consumer's table.
func (c *Consumer) TableID() uint32 { return c.table.ID }

// Name returns the name of the consumer's segment.
func (c *Consumer) Name() string { return c.seg.Name }

// Describe returns the consumer's current report and updates its gauges.
func (c *Consumer) Describe() *pb.ConsumerReport {
	return c.progress.Report(func(r *pb.ConsumerReport) {
		r.Rows, r.MemoryBytes = uint64(c.live.Rows()), uint64(c.live.Bytes())
		r.ReadWatermark = uint64(c.journal.file.Watermark())
		r.MinTime, r.HasTime = c.live.Oldest()
	})
}

// run consumes until the segment ends or ctx is canceled.
func (c *Consumer) run(ctx context.Context) {
	c.env.Log.Info("consuming", "table", c.table.Name, "partition", c.seg.Partition, "segment", c.seg.Name, "offset", c.seg.StartOffsetText)
	c.reader.Run(ctx, segmentSink{c}, c.progress)
}

// outdated reports whether a change of the table's schema keeps the segment from taking more records, which its
// decoder would read with the wrong columns. In a write partition, the controller normally ends the segment itself,
// and the consumer must read up to that end. ADD SYSTEM VERSIONING removes the segment instead.
func (c *Consumer) outdated() bool {
	if !schema.IsWritePartition(c.seg.Partition) {
		return c.rt.Def().Schema.Version > c.seg.SchemaVersion
	}
	t := c.env.View.State().Tables[c.seg.TableId]
	return t != nil && t.Def != nil && t.Def.Schema.Version > c.seg.SchemaVersion && t.Segment(c.seg.Name) == nil
}

// waitIfOutdated pauses the consumer briefly if its segment is outdated, and reports whether it did.
func (c *Consumer) waitIfOutdated(ctx context.Context) bool {
	if !c.outdated() {
		return false
	}
	c.reader.Sleep(ctx, 100*time.Millisecond)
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
