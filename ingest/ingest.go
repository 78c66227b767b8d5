// Package ingest defines the contract between stream sources, decoders and their consumers. A
// Source (Kafka, Kinesis, S3) delivers batches of raw records addressed by opaque offsets, and a
// Decoder converts the records to column vectors. The package depends on schemas and columns but
// not on segments.
package ingest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
)

// Offset is an opaque, source-defined position in one partition. Offsets compare bytewise in stream
// order. An offset refers to the next record to read, so ranges are half-open. The empty Offset
// means "not yet known".
type Offset string

// Partition describes one partition (Kafka) or shard (Kinesis) of a stream.
type Partition struct {
	// ID numbers the partitions of a stream in creation order. Expired partitions leave gaps.
	ID   uint32
	Name string // source-specific, e.g. "3" or "shardId-000000000003"
	// Parents must be fully consumed before this partition (Kinesis resharding).
	Parents []uint32
	// Closed is true if the partition will receive no more records.
	Closed bool
	// Stream is the identity of the partition's stream. It changes when the stream is deleted and
	// recreated under the same name, and is "" if the source has no identities.
	Stream string
}

// Position is an offset qualified by its stream. An offset is meaningless in any other stream,
// including a recreated one with the same name.
type Position struct {
	// Stream identifies the stream that Offset belongs to (see Partition.Stream). "" matches any
	// stream.
	Stream string
	Offset Offset
	// Mark is the fingerprint of a record before Offset (see RawBatch.Mark), or "" if unknown. The
	// reader uses it to detect that the stream was truncated or, if the source has no stream IDs, recreated.
	// It can also be a RawBatch.StartMark.
	Mark string
}

// Record is one raw record. Its slices belong to the batch and are valid until
// the reader's next Fetch.
type Record struct {
	Key []byte
	// Value is nil for a tombstone, which deletes its key in a compacted topic. A Decoder of
	// package decode turns it into neither a row nor an error.
	Value []byte
	// Timestamp is the stream's record timestamp, µs since 1970.
	Timestamp int64
	// RejectReason is set if the source could not produce a valid record. The decoder rejects the
	// record with this reason.
	RejectReason string
	// Schema is the registry schema that Value refers to, or nil.
	Schema *WriterSchema
	// KeySchema is the registry schema that Key refers to, or nil. It is set only for tombstones and
	// change events.
	KeySchema *WriterSchema
	// Meta is nil unless the stream's config enables metadata. Debezium's records always have their headers.
	Meta *Metadata
	// File is set if the record is a row of a file.
	File *FileInfo
}

// Metadata holds the stream attributes of a record other than its key and timestamp.
type Metadata struct {
	Topic     string
	Partition string // partition number in the topic
	Offset    string // formatted by the source
	Headers   []Header
}

// Header is a record header. Value may be nil.
type Header struct {
	Key   string
	Value []byte
}

// WriterSchema is a schema from a schema registry. It is immutable and shared between records.
type WriterSchema struct {
	ID uint32
	// GlueID is the schema version UUID in the AWS Glue Schema Registry. It replaces ID.
	GlueID string
	// Format is AVRO, PROTOBUF or JSON, or "" if the registry has no such schema.
	Format string
	Text   string
	// Imports are the referenced schemas, dependencies first. Some may be missing if TextBytes exceeds MaxSchemaBytes.
	Imports []SchemaImport
}

// Name returns the schema's ID for messages.
func (w *WriterSchema) Name() string {
	if w.GlueID != "" {
		return w.GlueID
	}
	return fmt.Sprint(w.ID)
}

// MaxSchemaBytes limits the TextBytes of a schema that decoders compile. Compiling takes many times the size of the
// text, and cannot be charged or interrupted. The limit is fixed, so that all replicas reject the same records.
const MaxSchemaBytes = 2 << 20

// TextBytes returns the size of the schema's text, including its imports.
func (w *WriterSchema) TextBytes() int {
	n := len(w.Text)
	for _, i := range w.Imports {
		n += len(i.Text)
	}
	return n
}

// SchemaImport is a referenced schema and its import name.
type SchemaImport struct{ Name, Text string }

// FrameBytes is the length of the schema registry header that precedes a value: a zero magic byte
// and the schema ID.
const FrameBytes = 5

// The AWS Glue Schema Registry header consists of GlueMagic, a compression byte and the UUID of the
// schema version.
const (
	GlueMagic      = 3
	GlueFrameBytes = 18
)

// RawBatch holds consecutive undecoded records of one partition.
type RawBatch struct {
	Records []Record
	// Offset returns the offset of record i. It may allocate, so avoid it in hot loops.
	Offset func(i int) Offset
	// Next is the offset from which to continue after the batch. It may advance even if Records is
	// empty, e.g. past Kafka transaction markers or compacted records.
	Next Offset
	// HighWatermark is the end of the partition at fetch time, or empty if unknown. Lag and
	// LagMillis are the consumer lag in records and in milliseconds, or -1 if unknown.
	HighWatermark Offset
	Lag           int64
	LagMillis     int64
	// Mark is the fingerprint of the last record, to be passed back in Position.Mark. It is "" if
	// the source needs no fingerprint.
	Mark string
	// MarkOf returns the fingerprint of record i. It is nil if the source needs no fingerprint.
	MarkOf func(i int) string
	// StartMark identifies the first record if the reader's start offset does not, like the trim horizon of Kinesis,
	// which moves. A reader that is opened at that offset with this mark starts at the same record, or reports its loss.
	StartMark string
	// Origin is the file that the records come from, if any.
	Origin string
	// SkippedRows is for sources whose offsets count rows, and whose batches hold one block of rows. It is
	// the number of the block's rows that precede Offset(0).
	SkippedRows int
	// Acknowledged is true if a client has been told that the rows are stored. They must not be rejected.
	Acknowledged bool
}

// SplitAt divides a batch before record n, which must not be the first. The results share memory with b.
func (b *RawBatch) SplitAt(n int) (first, second *RawBatch) {
	x, y := *b, *b
	x.Records, x.Next, x.Mark = b.Records[:n], b.Offset(n), ""
	y.Records, y.StartMark, y.Offset = b.Records[n:], "", func(i int) Offset { return b.Offset(n + i) }
	if b.MarkOf != nil {
		x.Mark, y.MarkOf = b.MarkOf(n-1), func(i int) string { return b.MarkOf(n + i) }
	}
	if x.Lag >= 0 {
		x.Lag += int64(len(y.Records))
	}
	return &x, &y
}

// Reason returns the rejection reason, prefixed with the batch's Origin if it has one.
func (b *RawBatch) Reason(r Rejected) string {
	if b.Origin == "" {
		return r.Reason
	}
	return b.Origin + ": " + r.Reason
}

// StartKind selects where to start consuming a partition that has no stored offset.
type StartKind uint8

// The start positions.
const (
	StartEarliest StartKind = iota
	StartLatest
	StartTimestamp
	StartExplicit
)

// Start is a start position.
type Start struct {
	Kind StartKind
	// Timestamp is in Unix milliseconds. For StartTimestamp, it is the time to start at. For
	// StartEarliest, zero accepts whatever the stream still retains. A nonzero value means that the
	// caller needs all of the partition's records: it is a time before the partition was created,
	// from which the source detects that records may have expired.
	Timestamp int64
	Offset    string // for StartExplicit, in the format of Source.ParseOffset
	// Ordered asks for an offset that sorts correctly among those of the partition's records, as is needed to move
	// a consumer. Without it, Kinesis resolves a time to an offset that sorts before every record.
	Ordered bool
}

// Errors of readers, checked with errors.Is.
var (
	// ErrEndOfPartition is returned by Fetch when the partition is closed and
	// read to its end (Kinesis shard end).
	ErrEndOfPartition = errors.New("end of partition")
	// ErrUnknownPartition is returned for a partition that the stream does not have.
	ErrUnknownPartition = errors.New("unknown partition")
	// ErrNoStream is returned while the stream does not exist.
	ErrNoStream = errors.New("the stream does not exist")
)

// ReplacedError is returned by Open and Fetch if the position's stream was deleted and recreated.
// No record of the new stream has been returned.
type ReplacedError struct {
	// Was and Is are the old and new stream identities, or "" if the source has none.
	Was, Is string
	// Start is the partition's first offset in the new stream, even if the partition does not exist
	// there yet.
	Start Offset
}

func (e *ReplacedError) Error() string {
	if e.Is == "" {
		return "the stream was recreated and no longer holds the consumed records"
	}
	return fmt.Sprintf("the stream was recreated: its identity changed from %s to %s", e.Was, e.Is)
}

// OutOfRangeError is returned by Fetch when the requested offset is no longer (or not yet) in the
// stream.
type OutOfRangeError struct {
	Wanted, Earliest, Latest Offset
	// Rewritten is set if the stream was truncated at or before this offset, which precedes Wanted,
	// and has grown again.
	Rewritten Offset
	// Missing is the number of lost records, -1 if unknown.
	Missing int64
	// Reason explains the loss. It is "" if the records expired by retention.
	Reason string
}

func (e *OutOfRangeError) Error() string {
	if e.Reason != "" {
		return e.Reason
	}
	if e.Rewritten != "" {
		return "the stream was truncated, and consumed offsets now belong to other records"
	}
	if e.Missing < 0 {
		return "offset is out of the stream's range (the number of missing records is not known)"
	}
	return fmt.Sprintf("offset is out of the stream's range (%d records missing)", e.Missing)
}

// Source gives access to one stream. It is safe for concurrent use. It joins no consumer group,
// because the caller stores the offsets.
type Source interface {
	// Partitions lists the partitions of the stream as they are now.
	Partitions(ctx context.Context) ([]Partition, error)
	// Resolve turns a start position into an offset of a partition.
	Resolve(ctx context.Context, partition uint32, start Start) (Offset, error)
	// Bounds returns the earliest retained offset and the end offset of a partition.
	Bounds(ctx context.Context, partition uint32) (earliest, end Offset, err error)
	// Open starts reading a partition. If the position belongs to a different stream, Open or the
	// first Fetch returns a *ReplacedError.
	Open(ctx context.Context, partition uint32, at Position) (Reader, error)
	// FormatOffset returns the human-readable form of an offset. ParseOffset is its inverse.
	FormatOffset(o Offset) string
	ParseOffset(s string) (Offset, error)
	// Distance returns the number of offsets in [from, to), -1 if unknown.
	Distance(from, to Offset) int64
	// RetentionMillis returns the stream's retention period, or -1 if it is unknown.
	RetentionMillis(ctx context.Context) (int64, error)
	Close() error
}

// Reader reads one partition in order. It is used by one goroutine.
type Reader interface {
	// Fetch blocks until a batch is available or ctx is done. The batch is valid until the next
	// Fetch. Transient errors are retried with backoff and reported to the source's RetryFunc.
	Fetch(ctx context.Context) (*RawBatch, error)
	// LastResponse returns when the stream last responded, even without new records, or the zero time
	// if it never has. A reader whose source is in this process returns the current time. Unlike the other
	// methods, LastResponse is safe for concurrent use.
	LastResponse() time.Time
	Close() error
}

// MemorySharer is a Reader that buffers records in memory that it shares with other readers.
type MemorySharer interface {
	// ExceedsShare reports whether the reader holds more than its share. A caller that will not fetch for a while
	// should then close the reader.
	ExceedsShare() bool
	// DelaysRecords reports whether records were being parsed, or were waiting for that, during the last Fetch. If
	// that Fetch has timed out, it does not show that the partition is idle.
	DelaysRecords() bool
}

// Reuse returns an empty slice with room for the n elements of a reader's next batch. It reuses buf unless buf is
// far larger, so that each partition does not hold on to the buffers of its last backlog.
func Reuse[T any](buf []T, n int) []T {
	if n > cap(buf) || cap(buf) > 8*max(n, 64) {
		return make([]T, 0, n+n/8)
	}
	return buf[:0]
}

// RetryFunc is called when a fetch has failed and its source will retry it after a backoff. It must be safe
// for concurrent use and must not block. A source accepts nil.
type RetryFunc func(partition uint32, attempt int, err error)

// Decoded is the result of decoding a batch: columns in the order of the
// schema's fields, plus the rejected records.
type Decoded struct {
	Rows column.Batch
	// Runs, if not nil, holds the decoded columns, possibly dictionary-encoded, and the caller must
	// read it instead of Rows.Cols. Rows.N is still the row count.
	Runs []column.Encoded
	// RecordRows[i] is the number of rows that record i produced (0 if rejected or filtered). It is
	// nil if every record produced exactly one row.
	RecordRows []uint32
	Rejected   []Rejected
	// TooLarge is set if the batch expands too much, e.g. if unnesting would repeat more than
	// MaxRepeatedBytes of values. All other fields are then invalid, and the caller must split the
	// batch. It is never set for a single record, so a record's rows do not depend on batching.
	TooLarge bool
	// Filled[i] reports whether column i received a value, other than NULL or its default.
	Filled []bool
	// Unmatched names the record fields that matched no column in any batch so far. The list is
	// bounded, and later batches only append to it.
	Unmatched []string
	// Changes has one entry per record if the records are change events, and is nil otherwise.
	Changes []Change
}

// RowsOf returns the number of rows that record i has produced.
func (d *Decoded) RowsOf(i int) int {
	if d.RecordRows == nil {
		return 1
	}
	return int(d.RecordRows[i])
}

// Column returns column i of the rows, whether or not they are in Runs.
func (d *Decoded) Column(i int) *column.Encoded {
	if d.Runs != nil {
		return &d.Runs[i]
	}
	return &column.Encoded{N: d.Rows.N, Values: d.Rows.Cols[i]}
}

// ChangeOp is what a change event did to the source table.
type ChangeOp uint8

// The operations of change events. A record that does not name its operation is an update.
const (
	ChangeUpdate ChangeOp = iota
	ChangeInsert
	ChangeDelete
	ChangeTruncate  // the source table was truncated; decoded as one row without values
	ChangeTombstone // a record without a value, which Debezium sends after a delete event or in its place
)

// Change holds the metadata of a change data capture (CDC) event.
type Change struct {
	Op ChangeOp
	// Time is the commit time in the source, in µs since 1970, or else the record's timestamp.
	Time int64
	// Position is the event's position in the source's log, or "" if the event does not have one. The
	// positions of one source compare bytewise.
	Position string
	// WAL is zero unless the source is PostgreSQL. The rows of a full snapshot have only its Source.
	WAL WALPosition
	// Transaction identifies the source's transaction, or is "" if the event does not name one.
	Transaction string
	// Ordinal numbers the events that Transaction has for the source table Table, starting at 1. Both are
	// zero unless the event has Debezium's transaction metadata. Table includes the schema or database.
	Ordinal uint32
	Table   string
	// Snapshot is set if the event reports an existing row instead of a change.
	Snapshot bool
	// KeyOnly is set for a delete event that has no row, so that only the record's key identifies the row.
	KeyOnly bool
	// Unchanged lists the columns whose values the event omits because they did not change.
	// Their decoded values are meaningless.
	Unchanged []int
}

// WALPosition locates a change in PostgreSQL's write-ahead log.
type WALPosition struct {
	Source uint32 // nonzero hash of the connector's name; several connectors can share a topic
	// PreviousCommit is the LSN of the last commit before that of Transaction, or 0 if it is unknown.
	PreviousCommit, Transaction, LSN int64
}

// MaxRepeatedBytes limits the size of the values that unnesting repeats in one batch.
const MaxRepeatedBytes = 64 << 20

// Rejected is a record, or one event of a CloudWatch Logs record, that could not be turned into rows.
type Rejected struct {
	Record int    // index in the batch
	Reason string // names the field and what was wrong
	// Unreadable is set if the record is a row of a file and the table needs a column that could
	// not be read from that file (see ValueType.Unreadable).
	Unreadable error
}

// Decoder turns raw records into columns. It is a pure function of record
// bytes, stream metadata and schema, so that replicas agree. A Decoder is used
// by one goroutine; the result is valid until the next Decode.
type Decoder interface {
	Decode(records []Record, out *Decoded)
}
