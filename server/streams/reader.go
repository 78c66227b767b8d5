package streams

import (
	"context"
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Reader reads one stream partition for a consumer, a replay or a feeder. The zero value is closed,
// and a closed Reader can be opened again. It is not safe for concurrent use.
type Reader struct {
	// Tracker, if not nil, follows the reader's progress. Set it while the reader is closed. A batch
	// counts as processed when Fetch next turns to the stream.
	Tracker *StalenessTracker

	src       ingest.Source
	partition uint32
	conn      ingest.Reader      // nil if closed
	unread    []*ingest.RawBatch // batches pushed back by Unread; the last is returned first
}

// Open starts reading a partition at the given position. It does nothing if r is already open.
func (r *Reader) Open(ctx context.Context, src ingest.Source, partition uint32, at ingest.Position) error {
	if r.conn != nil {
		return nil
	}
	conn, err := src.Open(ctx, partition, at)
	if err != nil {
		return err
	}
	r.src, r.partition, r.conn = src, partition, conn
	if r.Tracker != nil {
		r.Tracker.opened(at.Offset)
	}
	return nil
}

// Close stops reading and discards the unread batches. It leaves the source open.
func (r *Reader) Close() {
	if r.conn != nil {
		r.conn.Close()
		if r.Tracker != nil {
			r.Tracker.closed()
		}
	}
	r.conn, r.unread = nil, nil
}

// Fetch waits for the next batch. If it fails only because ctx ended first, idle is true and the
// caller may fetch again.
func (r *Reader) Fetch(ctx context.Context) (b *ingest.RawBatch, idle bool, err error) {
	if n := len(r.unread); n > 0 {
		b, r.unread = r.unread[n-1], r.unread[:n-1]
		return b, false, nil
	}
	if r.Tracker != nil {
		r.Tracker.beginFetch(r.conn)
		defer func() { r.Tracker.endFetch(b, idle) }()
	}
	b, err = r.conn.Fetch(ctx)
	return b, err != nil && errors.Is(err, ctx.Err()), err
}

// Unread makes b the result of the next Fetch. It must be the last batch or a suffix of it.
func (r *Reader) Unread(b *ingest.RawBatch) { r.unread = append(r.unread, b) }

// LastResponse returns when the stream last responded, which is zero if it never has. If the source
// does not track responses, it returns the current time and false.
func (r *Reader) LastResponse() (at time.Time, tracked bool) {
	if at, tracked = r.conn.LastResponse(); tracked {
		return at, true
	}
	return time.Now(), false
}

// RowError describes a record of b that table t has rejected.
func (r *Reader) RowError(t *schema.Table, b *ingest.RawBatch, rejected ingest.Rejected) segment.RowError {
	rec := &b.Records[rejected.Record]
	return segment.RowError{
		Partition: r.partition, Offset: r.src.FormatOffset(b.Offset(rejected.Record)), Time: rec.Timestamp,
		Reason: b.Reason(rejected), Sample: sampleOf(t, rec),
	}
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
