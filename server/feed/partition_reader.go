package feed

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// partitionReader reads one stream partition for a feeder.
type partitionReader struct {
	f           *feeder
	ctx         context.Context
	stop        context.CancelFunc
	part        ingest.Partition
	at          *pb.StreamPosition // stream position after the last records sent to the batcher
	dec         *eventDecoder
	marker      *markerDetector
	limiter     streams.RateLimiter
	report      *partitionStatus
	reader      streams.Reader
	switchTimer streams.SwitchTimer
	flushed     atomic.Bool // the reader has stopped, and its parts are committed or discarded
	versions    versionTracker
	// unmatched counts the record fields without a matching column that have already been reported
	// to FieldUsage.
	unmatched int
}

// feedPart holds the rows decoded from consecutive records of one partition.
type feedPart struct {
	from, to *pb.StreamPosition
	rows     *column.Batch // the rows, if the records are change events; split by bucket just before the commit
	buckets  []bucketRows  // the rows by hash bucket, if the records are not change events
	n        int           // row count
	records  int
	rejected writelog.RejectedRecords
	gaps     []*pb.Gap
	ends     bool // a commit marker follows the records
	message  string
	arrival  int64 // timestamp of the newest record, µs
	behind   bool
	changeEvents
	// The reader's lag, in records and in milliseconds, and the stream partition's end offset, as
	// of the fetch.
	lag, lagMillis int64
	high           string
}

// size returns the memory used by the rows, in bytes.
func (p *feedPart) size() (n int64) {
	if p.rows != nil {
		n += column.MemoryBytes(p.rows.Cols)
	}
	for _, x := range p.buckets {
		n += x.rows.MemoryBytes()
		for _, b := range x.blocks {
			n += int64(len(b.data))
		}
	}
	return n
}

func (f *feeder) newPartitionReader(p ingest.Partition, at *pb.StreamPosition) (*partitionReader, error) {
	dec, err := f.rules.decoder()
	if err != nil {
		return nil, err
	}
	m, err := newMarkerDetector(f.table.Config.Stream.Commits.Marker)
	return &partitionReader{f: f, part: p, at: at, dec: dec, marker: m, report: f.feed.status.partition(f.feed, p.ID, at)}, err
}

// run reads the partition to its end, or until the reader is stopped.
func (r *partitionReader) run() {
	r.reader.Tracker = r.f.feed.Track(r.part.ID, time.Time{})
	var wait retry.Backoff
	for r.ctx.Err() == nil {
		before := r.at
		err := r.read()
		if errors.Is(err, ingest.ErrEndOfPartition) {
			done := r.position(ingest.Offset(r.at.Offset), r.at.Mark)
			done.Done = true
			if r.send(&feedPart{from: r.at, to: done}) == nil {
				r.report.set(streams.ConsumerEnded, nil)
			}
			return
		}
		if r.ctx.Err() != nil || err == nil {
			continue
		}
		if r.at != before {
			wait.Reset()
		}
		r.f.env.Metrics.StepErrors.WithLabelValues(metrics.StepFetch).Inc()
		retry.Sleep(r.ctx, wait.Next())
	}
}

// position returns the commit position for an offset in the current stream.
func (r *partitionReader) position(at ingest.Offset, mark string) *pb.StreamPosition {
	return &pb.StreamPosition{
		Partition:  r.part.ID,
		Offset:     []byte(at),
		OffsetText: r.f.src.FormatOffset(at),
		Stream:     r.at.Stream,
		Mark:       mark,
		Moves:      r.at.Moves,
	}
}

func (r *partitionReader) read() error {
	f := r.f
	err := r.reader.Open(r.ctx, f.src, r.part.ID, ingest.Position{Stream: r.at.Stream, Offset: ingest.Offset(r.at.Offset), Mark: r.at.Mark})
	if err != nil {
		return r.handleReadError(err)
	}
	defer r.reader.Close()
	for {
		ctx, cancel := context.WithTimeout(r.ctx, f.svc.ElectionInterval)
		b, idle, err := r.reader.Fetch(ctx)
		cancel()
		switch {
		case err == nil:
		case idle && r.ctx.Err() == nil:
			heard, _ := r.reader.LastResponse()
			r.report.recordIdleFetch(heard)
			continue
		default:
			return r.handleReadError(err)
		}
		r.switchTimer.Reset()
		if err := r.processThrottled(b); err != nil {
			return err
		}
	}
}

// processThrottled processes a batch, and then waits as long as the partition's share of the rate
// limit requires.
func (r *partitionReader) processThrottled(b *ingest.RawBatch) error {
	r.report.setBusy(true)
	defer r.report.setBusy(false)
	if err := r.processBatch(b); err != nil {
		return err
	}
	limit := r.f.table.Config.Stream.RowsPerSecond
	r.limiter.Add(time.Now(), len(b.Records), limit/float64(max(r.f.partitionCount.Load(), 1)))
	if rest := time.Until(r.limiter.Next); rest > 0 && limit > 0 {
		retry.Sleep(r.ctx, rest)
	}
	return r.ctx.Err()
}

// decodeBytes limits the input that is decoded at once, because unnesting arrays can multiply its
// size.
const decodeBytes = 2 << 20

// processBatch splits a batch at commit markers and at decodeBytes, and decodes each piece.
func (r *partitionReader) processBatch(b *ingest.RawBatch) error {
	from, size := 0, 0
	for i := range b.Records {
		message, ok := r.marker.match(&b.Records[i])
		size += len(b.Records[i].Value)
		if !ok && size >= decodeBytes && i+1 < len(b.Records) {
			if err := r.decode(b, from, i+1, b.Offset(i+1), false, ""); err != nil {
				return err
			}
			from, size = i+1, 0
		}
		if !ok {
			continue
		}
		next := b.Next
		if i+1 < len(b.Records) {
			next = b.Offset(i + 1)
		}
		if err := r.decode(b, from, i, next, true, message); err != nil {
			return err
		}
		from, size = i+1, 0
	}
	if from == len(b.Records) && from > 0 {
		return nil
	}
	return r.decode(b, from, len(b.Records), b.Next, false, "")
}

// decode decodes the records [from, to) and sends them to the feeder.
func (r *partitionReader) decode(b *ingest.RawBatch, from, to int, next ingest.Offset, ends bool, message string) error {
	if to == from && !ends && string(next) == string(r.at.Offset) {
		return nil
	}
	p := &feedPart{from: r.at, records: to - from, ends: ends, message: message, behind: streams.IsBacklog(b)}
	mark := b.Mark
	if mark == "" || next != b.Next {
		mark = r.at.Mark
	}
	p.to = r.position(next, mark)
	var leading []*feedPart // change events that must be committed before the rows in p; see splitChanges
	work := func() error {
		begun := time.Now()
		rows, n, rejected := r.dec.decode(b.Records[from:to])
		if r.dec.out.TooLarge {
			return nil
		}
		for i, x := range rejected {
			p.rejected.Count++
			if i < mutable.MaxErrors {
				x.Record += from
				p.rejected.List = append(p.rejected.List, r.reader.RowError(r.f.table, b, x))
			}
		}
		r.unmatched = r.f.feed.Fields.Observe(r.f.table.Schema, &r.dec.out, r.unmatched, time.Now())
		var err error
		if r.f.capturesChanges() {
			leading = r.splitChanges(p, b, from, flatten(rows, n))
		} else {
			err = p.setRows(r.f.table, rows, n)
		}
		r.f.env.Metrics.Steps.WithLabelValues(metrics.StepDecode).Observe(time.Since(begun).Seconds())
		// Record only the decoding time as usage. The rows are counted after the commit, when a
		// consumer appends them to its segment.
		r.f.env.Meter.Add(r.f.table, &pb.UsageCounts{IngestSeconds: time.Since(begun).Seconds()})
		return err
	}
	if to > from {
		p.arrival = b.Records[to-1].Timestamp
	}
	var err error
	if p.behind {
		err = r.f.feed.WithCPUSlot(work)
	} else {
		err = work()
	}
	if half := (from + to) / 2; r.dec.out.TooLarge {
		if err := r.decode(b, from, half, b.Offset(half), false, ""); err != nil {
			return err
		}
		return r.decode(b, half, to, next, ends, message)
	}
	if err != nil {
		r.report.set(streams.ConsumerRetrying, err)
		return fmt.Errorf("partition %s at offset %s: %w", r.part.Name, r.at.OffsetText, err)
	}
	r.f.recordFetch(p, b)
	for _, part := range leading {
		part.behind, part.lag, part.lagMillis = p.behind, p.lag, p.lagMillis
		if err := r.send(part); err != nil {
			return err
		}
	}
	return r.send(p)
}

// send passes decoded rows to the batcher. It fails once the reader is stopped. The reader must
// then exit, because the next part would cover the offsets of the unsent part without containing
// its rows.
func (r *partitionReader) send(p *feedPart) error {
	if p.to.LastRowBucket = r.at.LastRowBucket; p.rows != nil {
		key := rowblock.KeyColumns(r.f.table, p.rows).Slice(p.n-1, p.n)
		p.to.LastRowBucket = uint32(rowblock.BucketsOf(key, r.f.table.Buckets())[0])
	}
	select {
	case r.f.parts <- p:
		r.at = p.to
		return nil
	case <-r.ctx.Done():
		return r.ctx.Err()
	}
}

// handleReadError handles a recreated stream or an out-of-range offset, and reports other errors.
func (r *partitionReader) handleReadError(err error) error {
	f := r.f
	if r.ctx.Err() != nil || errors.Is(err, ingest.ErrEndOfPartition) {
		return err
	}
	var out *ingest.OutOfRangeError
	var other *ingest.ReplacedError
	resumes := f.table.Config.OnGap == schema.GapResume
	switch {
	case errors.As(err, &other):
		if !r.switchTimer.Confirm(other.Is) { // stale Kafka brokers may still report a deleted topic
			break
		}
		return r.skipTo(other.Start, other.Is, &pb.Gap{Missing: -1, Reason: "the stream was recreated"})
	case errors.As(err, &out) && out.Earliest > out.Wanted && resumes:
		return r.skipTo(out.Earliest, r.at.Stream, &pb.Gap{Missing: out.Missing, Reason: out.Reason})
	case errors.As(err, &out):
		why := fmt.Errorf(`%w: requested offset %s, but the stream has offsets %s to %s; set "alluvium.on.gap": "resume" in the table's streamConfigs to skip lost records`,
			err, r.at.OffsetText, f.src.FormatOffset(out.Earliest), f.src.FormatOffset(out.Latest))
		r.report.set(streams.ConsumerStoppedGap, why)
		retry.Sleep(r.ctx, streams.GapRecheck)
		return why
	case errors.Is(err, ingest.ErrUnknownPartition):
		r.report.set(streams.ConsumerNoPartition, err)
		return err
	}
	r.report.set(streams.ConsumerRetrying, err)
	return err
}

// skipTo continues at another position and records the gap.
func (r *partitionReader) skipTo(to ingest.Offset, stream string, g *pb.Gap) error {
	next := r.position(to, "")
	next.Stream = stream
	g.FromOffset, g.FromText, g.ToOffset, g.ToText = r.at.Offset, r.at.OffsetText, next.Offset, next.OffsetText
	r.f.env.Log.Error("resuming ingestion after an offset gap", "table", r.f.table.Name, "partition", r.part.ID,
		"from", g.FromText, "to", g.ToText, "missing", g.Missing)
	return r.send(&feedPart{from: r.at, to: next, gaps: []*pb.Gap{g}})
}

// markerDetector recognizes the records that end a commit.
type markerDetector struct {
	quoted []byte // the marker key in JSON quotes
	dec    ingest.Decoder
	out    ingest.Decoded
}

// newMarkerDetector returns a detector of records that have the given JSON key, or nil if key is
// empty.
func newMarkerDetector(key string) (*markerDetector, error) {
	if key == "" {
		return nil, nil
	}
	s := &schema.Schema{Name: "marker", Fields: []schema.Field{{Name: key, Type: schema.JSON}}}
	dec, err := decode.NewJSON(s, decode.Options{})
	return &markerDetector{quoted: []byte(`"` + key + `"`), dec: dec}, err
}

// match reports whether a record is a marker, and returns its commit message.
func (m *markerDetector) match(r *ingest.Record) (message string, ok bool) {
	if m == nil || !bytes.Contains(r.Value, m.quoted) {
		return "", false
	}
	m.dec.Decode([]ingest.Record{*r}, &m.out)
	if m.out.Rows.N != 1 || m.out.Rows.Cols[0].IsNull(0) {
		return "", false
	}
	if text := m.out.Rows.Cols[0].Bytes(0); text[0] == '"' {
		if err := json.Unmarshal(text, &message); err != nil {
			return "", false // unreachable: the decoder has validated the JSON
		}
	}
	return message, true
}
