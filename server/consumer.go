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

// The states of a consumer as it is reported.
const (
	consumerCatchingUp = "CATCHING_UP"
	consumerConsuming  = "CONSUMING"
	consumerRetrying   = "RETRYING"
	consumerStoppedGap = "STOPPED_GAP"
	consumerEnded      = "ENDED"
	consumerPaused     = "PAUSED"
	consumerStuck      = "STUCK"     // see findStuck and halt
	consumerNoStream   = "NO_STREAM" // of a table whose stream was never read
	// NO_PARTITION is no fault: the stream was made anew with fewer partitions, and may
	// get more.
	consumerNoPartition = "NO_PARTITION"
)

// consumer reads one partition into one consuming segment, from the segment's
// start offset until its end is fixed. One goroutine runs it; other goroutines
// read its report.
//
// Nothing is lost because the offset and the rows are published in one step,
// and the next segment begins where the Raft log says that this one ended.
// When the answer to EndSegment is lost, consumption goes on; whichever proposal
// turns out to have won, of this replica or of another, the rows are cut there.
type consumer struct {
	pace   pace
	srv    *Server
	rt     *tableRuntime
	table  *schema.Table
	seg    *pb.Segment
	h      *holder
	live   *mutable.Segment
	dec    ingest.Decoder
	keys   *keySet        // nil for a table of which all rows stand
	merger *upsert.Merger // nil where rows stay as they come
	past   *upsert.Index  // the keys before a segment that is read again, else nil
	cancel context.CancelFunc
	done   chan struct{}
	kept   keptRows
	// fixed is the segment as the state shows it, once it has an end there;
	// interrupt ends the fetch that is under way.
	fixed     atomic.Pointer[pb.Segment]
	interrupt atomic.Pointer[context.CancelFunc]

	// These belong to the consumer's goroutine.
	src      *tableStream // nil until the first connection
	reader   ingest.Reader
	parts    []*ingest.RawBatch // of the reader's latest batch that are still to be taken, the next one last
	out      ingest.Decoded
	rowErrs  []segment.RowError
	lateRows lateRows
	next     ingest.Offset
	records  uint64
	rejected uint64
	full     bool
	refillTo uint64      // see beginRefill
	floor    *floor      // nil: queries see the segment
	goal     *pb.Segment // the segment with its fixed end while that is not reached, else nil
	goalNext *pb.Segment // the successor of goal, if the controller's response named one
	goalSet  time.Time
	dueSince time.Time // when a threshold was reached that is left to others
	// proposals are the ends that were proposed without an answer.
	proposals []proposal
	asked     *asked // the latest of them while its answer was not taken up
	lastTry   time.Time
	mark      string // of the last record, where the stream has no identity
	leap      *leap  // what the next segment begins behind, nil for nothing
	stopped   bool   // by a gap that the table does not skip
	late      bool   // the latest batch was far from the end
	// healthy is set once the cluster knows that the partition is read; toldStop
	// that it was told otherwise, toldAt when. refused is an order to go on that
	// could not be carried out.
	healthy, toldStop bool
	toldAt            time.Time
	refused           int64
	first             int64 // stream timestamp of the first record, µs, 0 until there is one

	endAsked endAsked // see hasRowsBeforeRequest

	unmatched int // fields of the decoder that rt.fields has seen

	// other is a stream that was read before and shows itself again, since when.
	other      string
	otherSince time.Time

	forced atomic.Bool // to be sealed early, for the memory that it holds
	doubt  atomic.Bool // the stream may be another one: open it again
	stuck  atomic.Bool // opening the stream anew did not help

	mu     sync.Mutex // guards the fields below
	shown  string     // the state that was described last
	report pb.ConsumerReport
	rate   rateMeter
	newest int64     // stream timestamp of the newest visible record, µs
	begun  time.Time // when the consumer was started
	asOf   time.Time // when the stream last told how far behind the consumer is; zero: never
	// told is not after the stream's answer that the last batch is of. The batch may have
	// waited here while the consumer did something else.
	told time.Time
}

// proposal is an end that was proposed.
type proposal struct {
	end   ingest.Offset
	first uint64 // sequence number of the next segment if it begins here
	// marks are those that it then has.
	marks []segment.SeqMark
}

// hardBound is how far beyond its thresholds a segment may grow while the
// controller does not answer; then the consumer waits.
const hardBound = 2

// startConsumer begins to consume a segment that the state places here. It
// waits while the partition's previous segment still consumes: its end is fixed,
// and rows behind that end must not be seen twice.
// A segment that cannot be opened (its schema or config is beyond this version)
// is reported and tried again now and then.
func (s *Server) startConsumer(t *clusterview.Table, seg *pb.Segment) {
	rt := s.tables.runtime(t.Def.ID)
	if rt == nil || s.tables.consumes(seg.TableId, seg.Partition) || !s.tasks.begin(seg.Name) {
		return
	}
	launch := func() error { return s.launch(rt, t, seg, &heritage{cold: true}) }
	launched := func(err error) {
		err = failed(stepOpen, err)
		s.tasks.end(seg.Name, err)
		if err != nil {
			s.taskFailed(seg.Name, err)
		}
	}
	if s.hasRows(seg) {
		safego.Go(&s.wg, launch, launched) // it takes a while to take them up
	} else {
		launched(safego.Call(launch))
	}
}

// launch begins to consume a segment, unless somebody does already. What is left
// of the segment before it becomes its first rows.
func (s *Server) launch(rt *tableRuntime, t *clusterview.Table, seg *pb.Segment, from *heritage) error {
	if s.draining.Load() {
		return nil
	}
	table, cfg, dec, err := newConsuming(t, seg)
	if err != nil {
		return err
	}
	cfg.Format = s.segmentFormat()
	j, live, rows, err := s.openRows(seg, cfg)
	if err != nil {
		return err
	}
	if from.left != nil && live.Rows() == 0 {
		if err := from.left.moveTo(live); err != nil {
			j.Close()
			return err
		}
		rows.Note = from.left.note
	}
	ctx, cancel := context.WithCancel(rt.ctx)
	c := &consumer{
		srv: s, rt: rt, table: table, seg: seg, live: live, dec: dec, cancel: cancel,
		done: make(chan struct{}), next: ingest.Offset(seg.StartOffset), mark: seg.StartMark, begun: s.cfg.Now(),
		h: s.newHolder(t, seg, stateConsuming), merger: newMerger(table),
	}
	c.keys = c.h.keys
	c.keys.beginAt(seg.FirstSeq + uint64(live.Rows()))
	c.h.live, c.h.journal, c.kept.journal = live, j, j
	c.h.cold.Store(from.cold)
	c.h.saved.Store(from.saved)
	c.report = pb.ConsumerReport{TableId: table.ID, Partition: seg.Partition, Segment: seg.Name, State: consumerCatchingUp,
		OffsetText: seg.StartOffsetText, LagRecords: -1, LagMillis: -1, FreshnessMillis: -1, LossHorizonMillis: -1}
	c.resume(rows)
	c.h.account(live.Bytes())
	c.findFloor(rows)
	if from.cold || from.refilling {
		c.beginRefill(t, rows)
	}
	if !s.tables.addConsumer(c) {
		cancel()
		c.h.drop()
		j.Close()
		return nil
	}
	s.set.add(c.h)
	safego.Go(&s.wg, func() error { c.run(ctx); return nil }, func(err error) {
		defer s.poke()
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
	c.srv.metrics.stepErrors.WithLabelValues(stepFetch).Inc()
	c.srv.log.Error("consumption stopped", "table", c.table.Name, "partition", c.seg.Partition, "err", err)
	for ctx.Err() == nil {
		if end := c.fixed.Load(); end != nil {
			c.abandon(end, err)
			return
		}
		sleep(ctx, time.Second)
	}
}

// finish gives back what the consumer holds and takes it out of the reports.
func (c *consumer) finish() {
	c.closeReader()
	c.releaseStream()
	c.settle()
	c.standsNoMore()
	ts := c.srv.tables
	ts.removeConsumer(c)
	if !ts.consumes(c.table.ID, c.seg.Partition) {
		c.srv.metrics.forgetPartition(c.table.Name, c.seg.Partition)
	}
}

// newConsuming describes the memory of a consuming segment and makes its decoder,
// by the schema that the segment was opened with: whoever reads its records, now
// or after a crash, gets the same rows.
func newConsuming(t *clusterview.Table, seg *pb.Segment) (*schema.Table, mutable.Config, ingest.Decoder, error) {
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

// wake ends the fetch or pause that is under way.
func (c *consumer) wake() {
	if cancel := c.interrupt.Load(); cancel != nil {
		(*cancel)()
	}
}

func (c *consumer) name() string { return c.seg.Name }

// run consumes until the segment's end is fixed, the table goes or the server
// closes; faults of the stream are waited out.
func (c *consumer) run(ctx context.Context) {
	c.srv.log.Info("consuming", "table", c.table.Name, "partition", c.seg.Partition, "segment", c.seg.Name, "offset", c.seg.StartOffsetText)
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
			c.releaseUnknownFloor()
			c.setState(consumerNoPartition, err)
			c.pause(ctx, wait.next())
			continue
		}
		c.setState(consumerRetrying, err)
		c.srv.metrics.stepErrors.WithLabelValues(stepFetch).Inc()
		c.srv.log.Warn("consumption interrupted", "table", c.table.Name, "partition", c.seg.Partition, "err", err)
		c.pause(ctx, wait.next())
	}
}

// pause waits, but not beyond the moment when the segment's end is known.
func (c *consumer) pause(ctx context.Context, d time.Duration) {
	pctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	c.interrupt.Store(&cancel)
	if c.fixed.Load() == nil || c.goal != nil {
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

// consume opens the reader where the segment stands and reads until the end is
// fixed (done), something fails, or the stream must be opened anew (no error).
func (c *consumer) consume(ctx context.Context) (done bool, err error) {
	c.keys.follow(c.live) // the rows of before a restart, though no record may come
	if c.observedEnd() {
		return true, nil
	}
	if c.goal == nil && c.idles() {
		c.rest(ctx)
		return false, nil
	}
	if err := c.connect(ctx); err != nil {
		return c.fetchFailed(ctx, err)
	}
	for ctx.Err() == nil {
		if c.observedEnd() {
			return true, nil
		}
		c.adopt()
		if c.doubt.Swap(false) || !c.rt.serves(c.src) {
			c.closeReader()
			return false, nil
		}
		if c.goal == nil {
			if c.answered() && c.answer(ctx, endTimeout) {
				return true, nil
			}
			if reason := c.due(); reason != "" && c.endAtThreshold(ctx, reason) {
				return true, nil
			}
			if to := c.skipTo(); to != "" {
				return c.skip(ctx, to)
			}
			if c.paused() {
				c.rest(ctx)
				return false, nil
			}
			if c.waitIfOutdated(ctx) || c.mustWait(ctx) || c.early(ctx) || c.awaitsKeys(ctx) {
				continue
			}
		}
		batch, err := c.fetch(ctx)
		switch {
		case err != nil:
			return c.fetchFailed(ctx, err)
		case batch == nil:
			c.keys.follow(c.live) // where the index was busy
			continue
		}
		if err := c.take(batch); err != nil {
			return false, err
		}
		c.reads(ctx)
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
	if err := c.findEnd(ctx); err != nil {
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
		return c.fellBehind(ctx, out)
	case errors.As(err, &other):
		return c.renewed(ctx, other)
	case c.h.refilling.Load() && c.rowsFromPeers(ctx): // a replica may have the rows but not the block
		return true, nil
	}
	return false, err
}

// fetch waits for records, but not past the moment when the segment is due; it
// returns nil without an error then.
func (c *consumer) fetch(ctx context.Context) (*ingest.RawBatch, error) {
	wait := time.Second
	if c.seg.Partition == api.WritePartition { // a commit ends the wait
		wait *= leisure(c.srv.view.State())
	}
	if c.records > 0 && c.goal == nil {
		wait = min(wait, max(c.deadline().Sub(c.srv.cfg.Now()), 10*time.Millisecond))
	}
	fctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	c.interrupt.Store(&cancel)
	if c.goal == nil && (c.fixed.Load() != nil || c.answered() || c.outdated()) {
		return nil, nil
	}
	start, heard := time.Now(), c.heard()
	b, err := c.nextBatch(fctx)
	if err != nil && fctx.Err() != nil && ctx.Err() == nil && errors.Is(err, fctx.Err()) {
		c.idle(heard)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if c.told = heard; heard.IsZero() {
		c.told = start
	}
	c.srv.metrics.steps.WithLabelValues(stepFetch).Observe(time.Since(start).Seconds())
	if c.goal != nil {
		return cutBatch(b, ingest.Offset(c.goal.EndOffset)), nil
	}
	if seg := c.endReachedInState(); seg != nil {
		c.fix(seg)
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
	return c.seg.Partition != api.WritePartition && c.rt.table().Schema.Version > c.seg.SchemaVersion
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
	seg := c.srv.view.State().Segment(c.seg.TableId, c.seg.Name)
	if seg == nil || seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || c.next < ingest.Offset(seg.EndOffset) {
		return nil
	}
	return seg
}

// stream returns the table's stream config as it is now: thresholds may change
// while a segment consumes.
func (c *consumer) stream() *schema.StreamConfig { return streamOf(c.rt.table()) }

// deadline is when the segment is due by time: counted from its creation, or
// from its first record where the partition was quiet before.
func (c *consumer) deadline() time.Time {
	d := c.stream().FlushTime
	if d == 0 {
		d = schema.DefaultFlushTime
	}
	return time.UnixMicro(max(c.seg.CreatedMicros, c.first)).Add(d)
}

// due names the threshold that the segment has reached, "" for none. After a
// proposal without an answer it is due again a little later.
func (c *consumer) due() string {
	if c.asked != nil && !c.beyond(hardBound) {
		return ""
	}
	if !c.lastTry.IsZero() && time.Since(c.lastTry) < 500*time.Millisecond && !c.beyond(hardBound) {
		return ""
	}
	cfg := c.stream()
	switch {
	case c.full:
		return "full"
	case c.rt.table().Schema.Version > c.seg.SchemaVersion && !c.yields():
		return "schema"
	case c.askedToEnd() && c.hasRowsBeforeRequest():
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
	case !c.srv.cfg.Now().Before(c.deadline()) && !c.yields():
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

// flushBytes differs by partition unless the table says it. Those of a stream fill at one pace, and would else all be
// built in the same minute.
func flushBytes(cfg *schema.StreamConfig, partition uint32) int64 {
	if cfg.FlushBytes > 0 {
		return cfg.FlushBytes
	}
	if partition == api.WritePartition {
		return schema.DefaultFlushBytes
	}
	// The bits in reverse spread the first n numbers evenly, whatever n is.
	return schema.DefaultFlushBytes - schema.DefaultFlushBytes*int64(bits.Reverse8(uint8(partition)))/512
}

// beyond tells whether the segment is past times its thresholds.
func (c *consumer) beyond(times int) bool {
	cfg := c.stream()
	return c.full || int64(c.live.Rows()) >= int64(times)*int64(flushRows(cfg)) || c.live.PackedBytes() >= int64(times)*flushBytes(cfg, c.seg.Partition)
}

// take decodes a batch, makes its rows visible together with its offset, and
// reports.
func (c *consumer) take(b *ingest.RawBatch) error {
	if err := c.inTurn(b, func() (err error) { b, err = c.appendFirst(b); return err }); err != nil {
		return err
	}
	if c.first == 0 && len(b.Records) > 0 {
		c.first = min(b.Records[0].Timestamp, c.srv.cfg.Now().UnixMicro())
		c.kept.first.Store(c.first)
	}
	c.pace.took(c.srv.cfg.Now(), len(b.Records), c.allowed())
	c.keys.follow(c.live)
	c.h.account(c.live.Bytes())
	c.checkFloor(b)
	if c.refilled() {
		c.endRefill()
	}
	c.srv.set.grew()
	c.observeBatch(b, newestArrival(b))
	c.unmatched = c.rt.fields.observe(c.table.Schema, &c.out, c.unmatched, c.srv.cfg.Now())
	return nil
}

// nextBatch returns what is left of a batch that was divided, and then fetches.
func (c *consumer) nextBatch(ctx context.Context) (b *ingest.RawBatch, err error) {
	if len(c.parts) == 0 {
		return c.reader.Fetch(ctx)
	}
	b, c.parts = c.parts[len(c.parts)-1], c.parts[:len(c.parts)-1]
	return b, nil
}

// appendFirst appends as much of a batch as can be decoded at once, and returns that part. The rest comes as
// further batches do, so that the segment may end between them.
func (c *consumer) appendFirst(b *ingest.RawBatch) (*ingest.RawBatch, error) {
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
	m := c.srv.metrics
	if err := c.complete(); err != nil {
		c.closeReader()
		return fmt.Errorf("segment %s: %w", c.seg.Name, err)
	}
	decoded := time.Now()
	m.steps.WithLabelValues(stepDecode).Observe(decoded.Sub(start).Seconds())
	marks := c.marks(b)
	c.show(c.live.Rows() + uint32(c.out.Rows.N))
	if err := c.appendRows(); err != nil {
		// Nothing of the batch was taken. If the segment is full, the batch is
		// read again by the next one.
		c.full = errors.Is(err, mutable.ErrFull)
		c.closeReader()
		return fmt.Errorf("segment %s: %w", c.seg.Name, err)
	}
	c.markProposals(b)
	commit := mutable.Commit{
		NextOffset: string(b.Next), Records: uint64(len(b.Records)), Rejected: uint64(len(c.out.Rejected) + c.toldBy().Count),
		Mark: b.Mark, Errors: c.errors(b), Marks: marks, MaxArrivalMicros: newestArrival(b),
	}
	if err := c.live.Commit(commit); err != nil {
		return err
	}
	m.steps.WithLabelValues(stepAppend).Observe(time.Since(decoded).Seconds())
	c.charge(b, time.Since(start))
	c.next = b.Next
	if b.Mark != "" {
		c.mark = b.Mark
	}
	c.records += commit.Records
	c.rejected += commit.Rejected
	return nil
}

// appendRows appends what was decoded.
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
