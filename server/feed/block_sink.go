package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// blockSink decodes the records of one stream partition and passes the rows to the batcher.
type blockSink struct {
	f           *feeder
	ctx         context.Context
	stop        context.CancelFunc
	part        ingest.Partition
	at          *pb.StreamPosition // stream position after the last records sent to the batcher
	dec         ingest.Decoder
	out         ingest.Decoded
	marker      markerDetector
	reader      *streams.Reader
	progress    *streams.Progress
	switchTimer streams.SwitchTimer
	flushed     atomic.Bool // the reader has stopped, and its parts are committed or discarded
	lane        *lane       // queues the partition's change events; nil for other records
	deletedKey  uint64      // see pb.StreamPosition
	loan        loan        // for a large part in the lane
}

// feedPart holds the rows decoded from consecutive records of one partition, or from consecutive change
// events of all partitions. It is committed as a whole.
type feedPart struct {
	advances []*advance
	rows     *column.Batch // the rows, if the records are change events; split by bucket just before the commit
	buckets  []bucketRows  // the rows by hash bucket, if the records are not change events
	n        int           // row count
	rejected writelog.RejectedRecords

	firstSent time.Time  // timestamp of the first record, if any
	marker    *marker    // set if the part is a commit marker
	omissions []omission // the rows whose change events omit unchanged values, in row order
}

// advance moves the position of a stream partition.
type advance struct {
	from, to *pb.StreamPosition
	gaps     []*pb.Gap
	progress *streams.Progress
	summary  *streams.BatchSummary // nil unless a fetched batch ends at the new position
}

// report records in the partition's progress that the advance has been committed.
func (a *advance) report() {
	if a.summary != nil {
		a.progress.Record(a.summary)
	}
	if a.progress.SetOffset(a.to.OffsetText); a.to.Done {
		a.progress.SetState(streams.ConsumerEnded, nil)
	}
}

// size returns the memory used by the rows, in bytes.
func (p *feedPart) size() (n int64) {
	if p.rows != nil {
		n += column.MemoryBytes(p.rows.Cols)
	}
	n += int64(len(p.omissions)) * eventBytes
	for _, x := range p.buckets {
		n += x.rows.MemoryBytes()
		for _, b := range x.blocks {
			n += int64(len(b.data))
		}
	}
	return n
}

func (f *feeder) newBlockSink(p ingest.Partition, at *pb.StreamPosition) (r *blockSink, err error) {
	r = &blockSink{f: f, loan: loan{f: f}, part: p, at: at, reader: f.feed.Stream.NewReader(p.ID), progress: f.feed.progressOf(at)}
	r.reader.Tracker = f.feed.Track(p.ID, time.Time{})
	r.progress.SetState(streams.ConsumerCatchingUp, nil)
	r.progress.SetWaiting(false) // the time between sessions is no silence of the stream
	if f.isTransactionTopic(p.ID) {
		r.dec, err = newEndDecoder(f.table.Config.Stream, p.ID)
	} else {
		r.dec, err = f.rules.decoder()
	}
	if err != nil {
		return nil, err
	}
	if f.changes != nil {
		r.lane, r.deletedKey = f.changes.open(at, r.progress), at.DeletedKey
	}
	r.marker = newMarkerDetector(f.table)
	return r, nil
}

func (f *feeder) isTransactionTopic(partition uint32) bool {
	return f.table.Config.Stream.Commits.TransactionTopic != "" && partition >= transactionPartition
}

// Start implements streams.Sink.
func (r *blockSink) Start(ctx context.Context) (at ingest.Position, ready bool, err error) {
	_, err = r.reader.Connect(ctx)
	return ingest.Position{Stream: r.at.Stream, Offset: ingest.Offset(r.at.Offset), Mark: r.at.Mark}, err == nil, err
}

// Prepare implements streams.Sink.
func (r *blockSink) Prepare(context.Context) (time.Duration, error) {
	if r.lane != nil { // the sequencer waits for idle partitions to confirm that they have no records
		return r.reader.PollTimeout(r.f.svc.ElectionInterval / 4), nil
	}
	return r.reader.PollTimeout(r.f.svc.ElectionInterval), nil
}

// CaughtUp implements streams.Sink.
func (r *blockSink) CaughtUp(asOf time.Time) {
	if r.lane != nil {
		r.f.changes.push(r.lane, asOf)
	}
}

// Interrupted implements streams.Sink.
func (r *blockSink) Interrupted() bool { return false }

// RateLimit implements streams.Sink.
func (r *blockSink) RateLimit() float64 {
	return r.f.table.Config.Stream.RowsPerSecond / float64(max(r.f.partitionCount.Load(), 1))
}

// position returns the commit position for an offset in the current stream.
func (r *blockSink) position(at ingest.Offset, mark string) *pb.StreamPosition {
	return r.f.movedPosition(r.at, at, r.reader.FormatOffset(at), mark, r.deletedKey)
}

// movedPosition returns another position in the partition and stream of from.
func (f *feeder) movedPosition(from *pb.StreamPosition, to ingest.Offset, text, mark string, deletedKey uint64) *pb.StreamPosition {
	return &pb.StreamPosition{
		Partition: from.Partition, Offset: []byte(to), OffsetText: text, Stream: from.Stream, Mark: mark, Moves: from.Moves,
		ListedMillis: f.feed.listedMillis.Load(), DeletedKey: deletedKey,
	}
}

// decodeBytes limits the input that is decoded at once, because unnesting arrays can multiply its
// size.
const decodeBytes = 2 << 20

// Append implements streams.Sink.
func (r *blockSink) Append(ctx context.Context, b *ingest.RawBatch) (records int, err error) {
	defer r.reader.ReleaseRows()
	defer r.loan.repay()
	r.switchTimer.Reset()
	p := &feedPart{}
	var events []changeEvent
	if len(b.Records) > 0 {
		p.firstSent = time.UnixMicro(b.Records[0].Timestamp)
	}
	if b, p.marker = r.nextPiece(b); p.marker != nil {
		p.marker.at = r.position(b.Offset(0), "")
	} else {
		err = r.reader.WithCPUSlot(b, func() (err error) {
			begun, t := time.Now(), r.f.table
			for {
				if b, err = r.reader.Decode(ctx, r.dec, b, &r.out, r.f.admitBatch); err != nil {
					return err
				}
				begun = begun.Add(r.reader.MemoryWait())
				if events, err = r.takeRows(b, p); sqlerr.Code(err) != sqlerr.OutOfMemory || len(b.Records) <= 1 {
					break
				}
				// Waiting would not help: the other lanes keep their loans until this one has an event.
				b = r.unreadFrom(b, len(b.Records)/2)
			}
			p.rejected = r.reader.Rejections(t, b, r.out.Rejected...)
			r.f.env.Metrics.Steps.WithLabelValues(metrics.StepDecode).Observe(time.Since(begun).Seconds())
			// Record only the decoding time as usage. The rows are counted after the commit, when a
			// consumer appends them to its segment.
			r.f.env.Meter.Add(t, &pb.UsageCounts{IngestSeconds: time.Since(begun).Seconds()})
			return err
		})
	}
	if errors.Is(err, errPartsWait) {
		r.reader.Unread(b)
		r.reader.ReleaseRows()
		r.progress.SetWaiting(true)
		defer r.progress.SetWaiting(false)
		for ctx.Err() == nil && r.f.admitBatch() != nil { // Sleep may close the reader, which would fetch the batch again
			r.reader.Sleep(ctx, pollInterval)
		}
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("partition %s at offset %s: %w", r.part.Name, r.at.OffsetText, err)
	}
	if r.lane == nil { // a lane has a limit of its own, and the sequencer needs the next event of every lane
		size := p.size()
		r.f.addWaiting(size)
		defer r.f.addWaiting(-size)
	}
	r.reader.ReleaseRows() // sending can wait for a commit or for other partitions
	summary := r.reader.Summarize(b, p.n, p.rejected)
	to := r.position(b.Next, cmp.Or(b.Mark, r.at.Mark))
	to.AfterMarker = p.marker != nil
	return len(b.Records), r.reader.Await(func() error { return r.send(p, &advance{to: to, summary: &summary}, events...) })
}

// takeRows copies the decoded rows of b to p. If the table has a sequencer, it returns the events for it,
// or an out-of-memory error, after which the caller may decode the records again.
func (r *blockSink) takeRows(b *ingest.RawBatch, p *feedPart) (events []changeEvent, err error) {
	switch t := r.f.table; {
	case r.f.isTransactionTopic(r.part.ID):
		events = r.endRecords(b)
	case r.lane == nil:
		r.reader.ObserveFields(t.Schema, &r.out)
		return nil, p.setRows(t, r.out.Runs, r.out.Rows.N)
	default:
		p.rows, p.n = flatten(r.out.Runs, r.out.Rows.N), r.out.Rows.N
		// Every lane must be able to hold one part, however full the buffer is. Its reader then waits until the
		// sequencer has taken the part.
		if size := p.size(); size > 2*decodeBytes && !r.loan.open().TryReserve(size) {
			return nil, sqlerr.New(sqlerr.OutOfMemory, "out of memory: change events of %s do not fit beside those of the other partitions", resource.Bytes(size))
		}
		r.reader.ObserveFields(t.Schema, &r.out)
		events = r.changeEvents(b, p.rows)
	}
	for _, x := range r.out.Rejected {
		events[x.Record].rejected = r.reader.Rejections(r.f.table, b, x)
	}
	return events, nil
}

// nextPiece returns the commit marker with which b begins, or else the records before the first marker,
// up to about decodeBytes. The next fetch returns the rest of b.
func (r *blockSink) nextPiece(b *ingest.RawBatch) (piece *ingest.RawBatch, m *marker) {
	n, overhead := 0, 0
	if r.lane != nil { // every lane can hold a piece, as events with their prepared rejections
		overhead = 2 * eventBytes
	}
	for size := 0; n < len(b.Records) && size < decodeBytes && m == nil; n++ {
		found := r.marker.match(&b.Records[n])
		if found != nil && n > 0 {
			break
		}
		m, size = found, size+len(b.Records[n].Value)+overhead
	}
	if n < len(b.Records) {
		b = r.unreadFrom(b, n)
	}
	return b, m
}

// unreadFrom returns the first n records of b, and leaves the others to the next fetch.
func (r *blockSink) unreadFrom(b *ingest.RawBatch, n int) *ingest.RawBatch {
	first, rest := b.SplitAt(n)
	r.reader.Unread(rest)
	return first
}

// send passes a part that ends with advance a to the stage that forms units, or the events if the
// records are change events. It fails once the reader is stopped. The reader must then exit, because
// the next part would cover the offsets of the unsent part without containing its rows.
func (r *blockSink) send(p *feedPart, a *advance, events ...changeEvent) (err error) {
	a.from, a.progress, p.advances = r.at, r.progress, []*advance{a}
	r.progress.SetWaiting(true)
	defer r.progress.SetWaiting(false)
	switch {
	case r.lane != nil:
		err = r.f.changes.enqueue(r.ctx, r.lane, append(events, changeEvent{end: a, bytes: p.size() + int64(len(events))*eventBytes}))
	case r.f.deliveries != nil:
		err = r.f.deliveries.add(r.ctx, r.part, p)
	default:
		unit := &microBatch{f: r.f}
		unit.add(p)
		_, err = r.f.submit(r.ctx, unit)
	}
	if err == nil {
		r.at = a.to
	}
	return err
}

// Recover implements streams.Sink. It commits the end of a partition, and a gap if the stream was recreated
// or the table skips expired records.
func (r *blockSink) Recover(ctx context.Context, err error) error {
	var out *ingest.OutOfRangeError
	var other *ingest.ReplacedError
	switch {
	case errors.Is(err, ingest.ErrEndOfPartition):
		done := r.position(ingest.Offset(r.at.Offset), r.at.Mark)
		done.Done = true
		return cmp.Or(r.send(&feedPart{}, &advance{to: done}), streams.ErrDone)
	case errors.Is(err, ingest.ErrUnknownPartition):
		r.CaughtUp(time.Now())
		return err
	case errors.As(err, &other) && r.switchTimer.Confirm(other.Is): // stale Kafka brokers may still report a deleted topic
		start := other.Start
		if last := clusterstate.FormerPosition(r.f.state().StreamState(), r.part.ID, other.Is); last != nil {
			start = ingest.Offset(last.Offset)
		}
		return r.skipTo(start, other.Is, &pb.Gap{Missing: -1, Reason: clusterstate.GapNewStream})
	case !errors.As(err, &out):
		return err
	case out.Earliest > out.Wanted && r.f.table.Config.OnGap == schema.GapResume:
		return r.skipTo(out.Earliest, r.at.Stream, &pb.Gap{Missing: out.Missing, Reason: out.Reason})
	}
	r.progress.SetState(streams.ConsumerStoppedGap, r.reader.GapError(out))
	r.reader.Sleep(ctx, streams.GapRecheck)
	return nil
}

// skipTo continues at another position and records the gap.
func (r *blockSink) skipTo(to ingest.Offset, stream string, g *pb.Gap) error {
	next := r.position(to, "")
	next.Stream = stream
	g.FromOffset, g.FromText, g.ToOffset, g.ToText = r.at.Offset, r.at.OffsetText, next.Offset, next.OffsetText
	r.f.env.Log.Error("resuming ingestion after an offset gap", "table", r.f.table.Name, "partition", r.part.ID,
		"from", g.FromText, "to", g.ToText, "missing", g.Missing)
	return r.send(&feedPart{}, &advance{to: next, gaps: []*pb.Gap{g}})
}
