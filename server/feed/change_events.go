package feed

import (
	"crypto/sha256"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// In a temporal table, an insert or update event becomes a PUT, a delete event a DELETE, and a TRUNCATE
// event a rollback to the empty table. In an upsert table, each of them becomes a row: a delete event a
// tombstone, and a TRUNCATE event a marker in every bucket (see package upsert).

// changeEvent is a decoded record of a change stream, or the end of a fetched batch.
type changeEvent struct {
	ingest.Change
	lane       *lane
	order      eventOrder
	arrived    time.Time // when this server read the record
	offset     ingest.Offset
	next       ingest.Offset
	format     func(ingest.Offset) string
	key        string // encoded primary key of the first row
	deletedKey uint64 // see pb.StreamPosition
	resent     bool   // the connector has gone back to send the event; set by the sequencer
	begins     bool   // the event is a BEGIN record of the transaction topic
	commitLSN  int64  // for an END record of PostgreSQL's connector, the position of the commit; otherwise 0

	// The event's rows are [first, first+n) of rows. An event without rows only moves the position.
	rows     *column.Batch
	first, n int
	// rejected describes the record if the decoder has rejected it. If the event has rows, it applies only
	// if the event turns out to be unusable, and is prepared now because the record is not retained.
	rejected writelog.RejectedRecords

	// end is set instead of the fields above at the end of a batch, whose events take the given bytes.
	end   *advance
	bytes int64
}

// eventBytes is roughly the size of a changeEvent.
const eventBytes = 384

// newEvents returns an event for each record of b, which has just been decoded.
func (r *blockSink) newEvents(b *ingest.RawBatch) []changeEvent {
	out, now, format := &r.out, time.Now(), r.reader.Source().FormatOffset
	events, first := make([]changeEvent, len(b.Records), len(b.Records)+1), 0
	for i := range events {
		e, rec := &events[i], &b.Records[i]
		*e = changeEvent{Change: out.Changes[i], lane: r.lane, arrived: now, format: format, first: first, n: out.RowsOf(i)}
		e.order = eventOrder{e.Position, time.UnixMicro(rec.Timestamp), e.Op == ingest.ChangeDelete || e.Op == ingest.ChangeTombstone, hasKeyChangeHeader(rec)}
		if i == 0 {
			e.offset = b.Offset(0)
		} else {
			e.offset = events[i-1].next
		}
		if e.next = b.Next; i+1 < len(events) {
			e.next = b.Offset(i + 1)
		}
		first += e.n
	}
	return events
}

// changeEvents returns an event for each record of b, which has been decoded to rows.
func (r *blockSink) changeEvents(b *ingest.RawBatch, rows *column.Batch) []changeEvent {
	out, keys := &r.out, rowblock.KeyColumns(r.f.table, rows)
	reject := func(record int, reason string) writelog.RejectedRecords {
		return r.reader.Rejections(r.f.table, b, ingest.Rejected{Record: record, Reason: reason})
	}
	events, redundant := r.newEvents(b), make([]bool, len(b.Records))
	for i := range events {
		e, rec := &events[i], &b.Records[i]
		if e.Snapshot && !r.f.table.Model().KeepsHistory() { // a snapshot can be huge, and only a history would keep its parts
			e.Transaction = ""
		}
		if e.rows = rows; e.n > 0 {
			e.key = encodeKey(keys, e.first)
		}
		// Debezium follows a delete event with a tombstone, only so that Kafka can compact the key away.
		if redundant[i] = e.Op == ingest.ChangeTombstone && r.deletedKey == xxhash.Sum64(rec.Key); redundant[i] {
			e.n = 0
		}
		if e.Op == ingest.ChangeDelete {
			e.deletedKey = xxhash.Sum64(rec.Key)
		}
		r.deletedKey = e.deletedKey
		switch {
		case e.n == 0:
		case e.Op == ingest.ChangeTruncate:
			e.rejected = reject(i, "the TRUNCATE event arrived after later changes had been applied")
		case len(e.Unchanged) > 0:
			e.rejected = reject(i, r.f.table.Schema.Fields[e.Unchanged[0]].Name+
				": the event omits this unchanged value, and the table has no previous version of the row; set REPLICA IDENTITY FULL on the source table")
		}
	}
	out.Rejected = slices.DeleteFunc(out.Rejected, func(x ingest.Rejected) bool { return redundant[x.Record] })
	return events
}

func (e *changeEvent) rejection(reason string) writelog.RejectedRecords {
	return rejection(e.lane.progress, e.format(e.offset), e.order.sent, reason)
}

// eventOrder is what decides the order of change events.
type eventOrder struct {
	position   string    // see ingest.Change.Position
	sent       time.Time // the record's timestamp, which is when the connector sent it
	deletes    bool
	changesKey bool // see hasKeyChangeHeader
}

// before reports whether an event belongs before another one.
//
// Positions in the source's log decide, as long as the connector has sent the events at about the same
// time. Positions go back when the connector resends events after a crash or fails over to another
// database, and what it sends then is newer than everything that it has sent before.
func (e eventOrder) before(o eventOrder) bool {
	switch together := e.sent.Sub(o.sent).Abs() <= reorderWindow && e.position != "" && o.position != ""; {
	case together && e.position != o.position:
		return e.position < o.position
	case together && e.changesKey && o.changesKey: // the insert can have the earlier timestamp
	case !e.sent.Equal(o.sent):
		return e.sent.Before(o.sent)
	}
	return e.deletes && !o.deletes // the two halves of a key change have the same position
}

// wasOvertakenBy reports whether an event belongs before one that has already been applied. Timestamps
// alone are no proof of that, because a clock can go back.
func (e eventOrder) wasOvertakenBy(applied eventOrder) bool {
	return e.position != "" && e.position < applied.position && e.before(applied)
}

// maxTrackedKeys bounds the memory of the maps of a sequencer.
const maxTrackedKeys = 1 << 16

// trackedKey returns what a sequencer remembers of an encoded key: the key itself, or its hash if the key is long.
func trackedKey(key string) string {
	const maxBytes = 64
	if len(key) <= maxBytes {
		return key
	}
	sum := sha256.Sum256([]byte(key))
	return string(sum[:])
}

func (p *feedPart) appendRow(rows *column.Batch, row int) {
	if p.rows == nil {
		p.rows = rows.EmptyLike(0)
	}
	for i, v := range rows.Cols {
		p.rows.Cols[i].AppendFrom(v, row)
	}
	p.rows.N++
	p.n++
}

func encodeKey(keys *column.Batch, row int) string {
	key := make([]byte, 0, 64)
	for _, v := range keys.Cols {
		key = kernel.AppendKey(key, v, row)
	}
	return string(key)
}
