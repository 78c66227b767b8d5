// Package ingest holds what streams and decoders agree on: offsets, raw record
// batches, the Source interface, and the Decoder that turns records into
// column vectors. It knows schemas and columns; it never imports segments.
package ingest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
)

// Offset is a position in one partition: opaque bytes made by the source whose
// byte order is the stream's order. An offset names the next record to read,
// so ranges are half-open. The empty Offset means "not yet known".
type Offset string

// Partition describes one partition (Kafka) or shard (Kinesis) of a stream.
type Partition struct {
	// ID counts the partitions of a stream in the order in which they were made. A
	// number that is left out is one that the stream has forgotten.
	ID   uint32
	Name string // as the source calls it: "3", "shardId-000000000003"
	// Parents must have been read to their end before this one is begun
	// (Kinesis resharding).
	Parents []uint32
	// Closed tells that no record will be added any more.
	Closed bool
	// Stream is the identity of the stream that the partition belongs to: a
	// stream that is deleted and made again under the same name has another one.
	// It is "" where the stream tells none.
	Stream string
}

// Position is a place in one stream. Offsets mean nothing in another one, even
// if it has the same name.
type Position struct {
	// Stream is the identity that the offset belongs to, "" for any.
	Stream string
	Offset Offset
	// Mark stands for a record before Offset, as RawBatch.Mark gave it. It tells
	// streams without identity apart. It is "" when none is known.
	Mark string
}

// Record is one raw record. Its slices belong to the batch and are valid until
// the reader's next Fetch.
type Record struct {
	Key []byte
	// Value is nil for a tombstone: a key without a value, which deletes it in a
	// compacted topic. It gives no row and is no error.
	Value []byte
	// Timestamp is the stream's record timestamp, µs since 1970.
	Timestamp int64
	// Fault, if not "", says why the source could not make a record of these bytes.
	// It is refused for that reason.
	Fault string
	// Schema is the one that the value names in a registry, nil where it names none.
	Schema *WriterSchema
	// Meta is nil unless the stream's config asks for metadata.
	Meta *Metadata
	// File is set if the record is a row of a file.
	File *FileInfo
}

// Metadata is what a stream knows of a record beside its key and time.
type Metadata struct {
	Topic     string
	Partition string // its number in the topic
	Offset    string // as the source prints it
	Headers   []Header
}

// Header is a header of a record. Its value is nil for none.
type Header struct {
	Key   string
	Value []byte
}

// WriterSchema is a schema of a registry. It never changes, and is shared.
type WriterSchema struct {
	ID uint32
	// Format is AVRO, PROTOBUF or JSON; "" tells that the registry has no such schema.
	Format string
	Text   string
	// Imports are the schemas that it refers to, each behind those that it refers to itself.
	Imports []SchemaImport
}

// SchemaImport is a schema under the name by which others refer to it.
type SchemaImport struct{ Name, Text string }

// FrameBytes is the length of what stands before a value that has its schema in a registry: a zero byte
// and the schema's id.
const FrameBytes = 5

// RawBatch is a run of consecutive records of one partition.
type RawBatch struct {
	Records []Record
	// Offset returns the offset of record i; it may allocate and is for error
	// reports and marks, not for hot loops.
	Offset func(i int) Offset
	// Next is the offset that follows the batch. It may be ahead even when
	// Records is empty (transaction markers, compaction).
	Next Offset
	// HighWatermark is the end of the partition when the batch was fetched,
	// empty if the source does not tell; Lag is the number of records (-1
	// unknown) and LagMillis the age of the position (-1 unknown) behind it.
	HighWatermark Offset
	Lag           int64
	LagMillis     int64
	// Mark stands for the last record, for Position, where the stream has no
	// identity; else it is "".
	Mark string
	// Origin is the file that the records are of, "" for those of a stream.
	Origin string
}

// Halves divides a batch of several records. Both are valid as long as it is.
func (b *RawBatch) Halves() (first, second *RawBatch) {
	x, y, n := *b, *b, len(b.Records)/2
	x.Records, x.Next, x.Mark = b.Records[:n], b.Offset(n), ""
	y.Records, y.Offset = b.Records[n:], func(i int) Offset { return b.Offset(n + i) }
	if x.Lag >= 0 {
		x.Lag += int64(len(y.Records))
	}
	return &x, &y
}

// Reason returns why a record was refused, with where it is from.
func (b *RawBatch) Reason(r Rejected) string {
	if b.Origin == "" {
		return r.Reason
	}
	return b.Origin + ": " + r.Reason
}

// StartKind says where a partition without an offset begins.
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
	// Timestamp is in ms since 1970. For StartEarliest it is a time at which the
	// partition was not there yet, so that all its records are wanted: a source
	// that cannot tell whether it still has them doubts it from there on. 0 asks
	// for what is there now.
	Timestamp int64
	Offset    string // StartExplicit: as the source prints offsets; see Source.ParseOffset
}

// Errors of readers, checked with errors.Is.
var (
	// ErrEndOfPartition is returned by Fetch when the partition is closed and
	// read to its end (Kinesis shard end).
	ErrEndOfPartition = errors.New("end of partition")
	// ErrUnknownPartition is returned for a partition that the stream does not have.
	ErrUnknownPartition = errors.New("unknown partition")
	// ErrNoStream is returned as long as there is no stream of that name.
	ErrNoStream = errors.New("the stream does not exist")
)

// ReplacedError is returned by Open and Fetch when another stream has taken the
// place of the one that the position belongs to. Nothing of it was read.
type ReplacedError struct {
	// Was and Is are the identities, "" where streams have none.
	Was, Is string
	// Start is the first offset of the partition in the new stream, also when it
	// has no such partition yet.
	Start Offset
}

func (e *ReplacedError) Error() string {
	if e.Is == "" {
		return "the stream was recreated and no longer holds the consumed records"
	}
	return fmt.Sprintf("the stream was recreated: its identity changed from %s to %s", e.Was, e.Is)
}

// OutOfRangeError is returned by Fetch when the wanted offset is no longer (or
// not yet) in the stream.
type OutOfRangeError struct {
	Wanted, Earliest, Latest Offset
	// Missing is the number of lost records, -1 if unknown.
	Missing int64
	// Reason says what became of them, "" if they were too old for the stream.
	Reason string
}

func (e *OutOfRangeError) Error() string {
	if e.Reason != "" {
		return e.Reason
	}
	if e.Missing < 0 {
		return "offset is out of the stream's range (the number of missing records is not known)"
	}
	return fmt.Sprintf("offset is out of the stream's range (%d records missing)", e.Missing)
}

// Source is a stream. It is safe for concurrent use and holds no consumer
// group: offsets belong to the store.
type Source interface {
	// Partitions lists the partitions of the stream as they are now.
	Partitions(ctx context.Context) ([]Partition, error)
	// Resolve turns a start position into an offset of a partition.
	Resolve(ctx context.Context, partition uint32, start Start) (Offset, error)
	// Bounds returns the earliest offset still held and the end of a partition.
	Bounds(ctx context.Context, partition uint32) (earliest, end Offset, err error)
	// Open begins to read a partition at a position. If the stream is another one
	// than the position's, this or the first Fetch returns a ReplacedError.
	Open(ctx context.Context, partition uint32, at Position) (Reader, error)
	// FormatOffset prints an offset for people and APIs; ParseOffset reads it back.
	FormatOffset(o Offset) string
	ParseOffset(s string) (Offset, error)
	// Distance returns the number of offsets in [from, to), -1 if unknown.
	Distance(from, to Offset) int64
	// RetentionMillis returns how long the stream keeps records, -1 unknown.
	RetentionMillis(ctx context.Context) (int64, error)
	Close() error
}

// Reader reads one partition in order. It is used by one goroutine.
type Reader interface {
	// Fetch waits for records until ctx ends and returns a batch, which is
	// valid until the next Fetch. Transient faults are retried inside with
	// backoff and reported through the Events given to the source.
	Fetch(ctx context.Context) (*RawBatch, error)
	Close() error
}

// Listener is a Reader that knows when the stream last answered, also when it had
// nothing new. Heard returns the zero time when it never did; it is safe for
// concurrent use.
type Listener interface{ Heard() time.Time }

// Events receives what a source does; all methods must be safe for concurrent
// use and must not block. A nil Events is allowed.
type Events interface {
	// FetchRetry is called when a fetch failed and is tried again after a pause.
	FetchRetry(partition uint32, attempt int, err error)
	// PartitionsChanged is called when the set of partitions was seen to change.
	PartitionsChanged(count int)
	// Throttled is called when the stream refused for its rate limit.
	Throttled(partition uint32)
}

// Decoded is the result of decoding a batch: columns in the order of the
// schema's fields, plus the rejected records.
type Decoded struct {
	Rows column.Batch
	// Runs, where not nil, are the columns in the place of those of Rows, whose N holds: of
	// decoders whose records have dictionaries.
	Runs []column.Encoded
	// RecordRows[i] is the number of rows that record i gave (0 when rejected
	// or filtered). It is nil when every record gave exactly one row.
	RecordRows []uint32
	Rejected   []Rejected
	// TooLarge tells that the rows of several records, whose values repeat for the elements of their
	// arrays, would take more than MaxRepeatedBytes, or otherwise expand too far. Nothing else holds then: fewer are to be decoded
	// at once. It is never set for one record, so that what a record gives does not depend on its batch.
	TooLarge bool
	// Filled[i] reports whether column i received a value, other than NULL or its default.
	Filled []bool
	// Unmatched names the record fields that matched no column in any batch so far. The list is
	// bounded, and later batches only append to it.
	Unmatched []string
	// Changes has one entry per record if the records are change events, and is nil otherwise.
	Changes []Change
}

// ChangeOp is what a change event did to the source table.
type ChangeOp uint8

// The operations of change events. A record that does not name its operation is an update.
const (
	ChangeUpdate ChangeOp = iota
	ChangeInsert
	ChangeDelete
	ChangeTruncate // decoded as one row without values
)

// Change describes a record that is a change event of a database.
type Change struct {
	Op ChangeOp
	// Time is the commit time in the source, in µs since 1970, or else the record's timestamp.
	Time int64
	// Unchanged lists the columns whose values the event omits because they did not change.
	// Their decoded values are meaningless.
	Unchanged []int
}

// MaxRepeatedBytes bounds what the repeated values of a batch take.
const MaxRepeatedBytes = 64 << 20

// Rejected is a record that could not be turned into rows.
type Rejected struct {
	Record int    // index in the batch
	Reason string // names the field and what was wrong
	// Unreadable is set if a column needs a value of a file that cannot be read (see ValueType).
	Unreadable error
}

// Decoder turns raw records into columns. It is a pure function of record
// bytes, stream metadata and schema, so that replicas agree. A Decoder is used
// by one goroutine; the result is valid until the next Decode.
type Decoder interface {
	Decode(records []Record, out *Decoded)
}
