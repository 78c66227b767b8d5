// Package segment defines the interfaces through which queries, servers and tools read segments
// (Segment, Column, Dictionary and the indexes), and the metadata they share. A segment is a
// columnar chunk of a table's rows. A consuming segment (segment/mutable) is still ingesting rows,
// and a sealed segment (segment/immutable) is a read-only file. The query engine imports neither
// implementation. As in Pinot, a row is called a document, and its document id is its position in
// the segment.
//
// Reads are vectorized: each call fills a slice or bitmap for many rows, which avoids per-row
// interface calls.
package segment

import (
	"errors"
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// BlockRows is the number of rows in a block. A block corresponds to one Roaring container and one
// zone map entry, and a consuming segment packs its rows one block at a time.
const BlockRows = 65536

// ErrCorrupt indicates a checksum mismatch or a format violation. Open and read methods return it
// wrapped, and the owner of the segment then quarantines it.
var ErrCorrupt = errors.New("corrupt segment")

// ErrClosed is returned when a segment is used after its last Release.
var ErrClosed = errors.New("segment is closed")

// Segment is a fixed set of rows with document ids 0..NumDocs()-1. A consuming segment provides
// snapshots that implement Segment, so the query engine treats both kinds alike.
//
// A Segment is safe for concurrent use and stays valid until Release.
type Segment interface {
	// Metadata describes the segment; read-only. For a view of a consuming
	// segment the row count, ranges and per-column statistics are those of
	// the view.
	Metadata() *Metadata
	// NumDocs returns the number of rows.
	NumDocs() uint32
	// Column returns the column with that stable id. It returns (nil, nil)
	// for a column that the segment does not have (added later: all NULL),
	// and ErrCorrupt when the column's buffers fail their checksum, which is
	// verified at the first use of each column.
	Column(id uint32) (Column, error)
	// Retain keeps the segment's memory mapped until a matching Release. It
	// returns false if the segment was already closed.
	Retain() bool
	// Release drops a reference taken by Retain or by opening the segment.
	Release()
}

// Encoding identifies how a column's forward index is stored.
type Encoding uint8

// The encodings. The numbers are part of the segment format.
const (
	EncodingDict       Encoding = 1  // bit-packed dictionary ids
	EncodingSortedRuns Encoding = 2  // sorted dictionary column: one [start, end) per id
	EncodingRaw        Encoding = 3  // uncompressed fixed-width values
	EncodingFOR        Encoding = 4  // frame of reference per block + bit-packing
	EncodingDelta      Encoding = 5  // deltas + frame of reference
	EncodingChunked    Encoding = 6  // variable length, chunks compressed by a codec
	EncodingConst      Encoding = 7  // one value, or all NULL
	EncodingRLE        Encoding = 8  // run-length encoding
	EncodingALP        Encoding = 9  // floats as scaled integers, with exceptions
	EncodingDerived    Encoding = 10 // dictionary ids looked up from another column's ids
	EncodingShredded   Encoding = 11 // jsonb documents split into hidden sub-columns
)

// ColumnMeta describes one column of one segment.
type ColumnMeta struct {
	ID       uint32
	Name     string
	Type     schema.Type
	Encoding Encoding
	// Cardinality is the number of distinct non-NULL values; 0 means unknown
	// (raw columns).
	Cardinality uint32
	Nulls       uint32
	// NullsInexact is true if Nulls was counted over a different set of rows, for example over the
	// whole segment instead of this view of it. Nulls then only indicates whether the column can
	// contain NULLs. The flag is not stored in files.
	NullsInexact bool
	// Sorted is true if values are non-decreasing in document order and none is NULL.
	Sorted bool
	// Min and Max bound the non-NULL values; HasRange is false when there is
	// none or it is unknown.
	HasRange bool
	Min, Max column.Value
	// Truncated is true if Min or Max was shortened. They are still bounds, but may not occur in
	// the column.
	Truncated bool
	// Bytes is the total size of the column's buffers. Indexes lists the names of its indexes.
	Bytes   uint64
	Indexes []string
	// JSON reads a jsonb column by path. It is nil if the column has no sub-columns.
	JSON JSONPaths `json:"-"`
}

// RowError describes a record that ingestion rejected.
type RowError struct {
	Partition uint32
	Offset    string // formatted by the stream source
	Time      int64  // µs, the stream's record timestamp
	Reason    string
	Sample    string // the first bytes of the record
}

// RowErrorBytes estimates the memory of a list of rejected records.
func RowErrorBytes(list []RowError) (n int64) {
	const structBytes = 64
	for i := range list {
		n += int64(structBytes + len(list[i].Offset) + len(list[i].Reason) + len(list[i].Sample))
	}
	return n
}

// SeqMark maps a stream position to the row sequence number that follows it.
type SeqMark struct {
	Offset string // order-preserving encoding defined by the stream source
	Seq    uint64
}

// Metadata describes a segment. It is written to the footer of the file.
type Metadata struct {
	Name          string
	Table         string // table name without the _REALTIME or _OFFLINE suffix
	TableID       uint32
	SchemaVersion uint32
	NumDocs       uint32
	// Streamed is true if the segment was consumed from a stream. Its rows are numbered from
	// FirstSeq within Partition and come from the records in [StartOffset, EndOffset). Offsets use
	// the source's order-preserving encoding.
	Streamed    bool
	Partition   uint32
	FirstSeq    uint64
	StartOffset string
	EndOffset   string
	SeqMarks    []SeqMark
	// FirstRowNumber is the table-wide number of the first row of a segment that is not Streamed.
	// It comes from the cluster state and is not stored in the file.
	FirstRowNumber uint64
	// Records and Rejected count the consumed and the rejected records. Errors describes the first
	// few rejected records.
	Records  uint64
	Rejected uint64
	Errors   []RowError
	// RowSum is a checksum of the rows that does not depend on their order or encoding, so it is
	// equal on all replicas. It is the sum, modulo 2^64, of the RowHash of every row.
	RowSum uint64
	// TimeColumn is the id of the table's time column, or 0. MinTime and MaxTime bound it in µs
	// since the Unix epoch, or in the column's own unit if it is a plain integer.
	TimeColumn       uint32
	HasTime          bool
	MinTime, MaxTime int64
	// CreatedMicros is when the consuming segment was opened, and SealedMicros is when it ended.
	// Both times come from the Raft log, so that all replicas build byte-identical files.
	CreatedMicros, SealedMicros int64
	// Layout identifies the configured encodings and indexes (schema.Table.Layout). It is empty if
	// unknown.
	Layout string
	// Consuming marks a view of a consuming segment.
	Consuming bool
	Columns   []ColumnMeta
}

// Column returns the metadata of the column with that id, or nil.
func (m *Metadata) Column(id uint32) *ColumnMeta {
	for i := range m.Columns {
		if m.Columns[i].ID == id {
			return &m.Columns[i]
		}
	}
	return nil
}

// Column reads one column. Document ranges must lie within the segment; the
// caller owns every destination slice. Methods are safe for concurrent use.
type Column interface {
	Meta() *ColumnMeta
	// Dictionary returns the dictionary, or nil for a column without one.
	Dictionary() Dictionary
	// Nulls returns the documents whose value is NULL, nil when there is
	// none. Read-only. NULL documents have dictionary id 0 in ReadIDs.
	Nulls() *roaring.Bitmap

	// ReadIDs fills dst with the dictionary ids of documents from, from+1, …
	// Only for columns with a dictionary.
	ReadIDs(from uint32, dst []uint32)
	// GatherIDs fills dst[i] with the dictionary id of docs[i]; docs ascend and may
	// repeat.
	GatherIDs(docs []uint32, dst []uint32)
	// MatchIDs sets bit i of dst for every document from+i (i < n) whose
	// dictionary id is in set, and clears the other bits of the first n.
	// NULL documents are not excluded: the caller masks them with Nulls.
	MatchIDs(from uint32, n int, set IDSet, dst column.Bitmap)

	// Read resets dst to the column's type and fills it with n values, including NULLs, starting at
	// document from. It decodes dictionary ids to values.
	Read(from uint32, n int, dst *column.Vector) error
	// Gather fills dst with the values of docs, which ascend and may repeat.
	Gather(docs []uint32, dst *column.Vector) error
	// MatchRange is like MatchIDs for a value range on a raw fixed-width column. If the column has
	// no fast path, it returns false without modifying dst, and the caller must read the values.
	MatchRange(from uint32, n int, r ValueRange, dst column.Bitmap) (bool, error)

	// Zones returns the minimum and maximum of each block of BlockRows documents, or nil if they
	// are unknown. For a dictionary column the bounds are dictionary ids, so the result is nil if
	// the dictionary is unsorted.
	Zones() *Zones
	// Inverted returns the inverted index, or nil.
	Inverted() InvertedIndex
	// Ranges returns the document range of each dictionary id of a sorted
	// column, or nil.
	Ranges() SortedIndex
}

// IDSet is a set of dictionary ids: either the range [Lo, Hi] (inclusive) when
// Bits is nil, or the ids whose bit is set in Bits.
type IDSet struct {
	Lo, Hi uint32
	Bits   column.Bitmap
}

// Contains reports whether id is in the set.
func (s *IDSet) Contains(id uint32) bool {
	if s.Bits != nil {
		return s.Bits.Get(int(id))
	}
	return s.Lo <= id && id <= s.Hi
}

// ValueRange is an inclusive range of numbers. Integer columns use the Int bounds and float columns
// use the Float bounds. As in PostgreSQL, NaN sorts above all numbers: a HiFloat of NaN imposes no
// upper bound, and a LoFloat of NaN matches only NaN.
type ValueRange struct {
	LoInt, HiInt     int64
	LoFloat, HiFloat float64
}

// Zones is a zone map: the minimum and maximum of each block of BlockRows documents, ignoring
// NULLs. The bounds of a dictionary column are dictionary ids, and float columns use the Float
// slices.
//
// An all-NULL block has Min > Max. A block that contains a NaN has Max = NaN, and an all-NaN block
// also has Min = NaN. Comparisons with such a bound are false, so it never causes the whole block
// to be skipped or accepted.
type Zones struct {
	MinInt, MaxInt     []int64
	MinFloat, MaxFloat []float64
}

// Dictionary maps ids 0..Len()-1 to distinct non-NULL values.
type Dictionary interface {
	Len() int
	// Sorted reports whether ids are in value order (byte order for strings), as they always are in
	// immutable segments. Otherwise ids are in insertion order.
	Sorted() bool
	// Values returns the values by id, without NULLs.
	Values() *Values
	// Lookup returns the id of a value of the column's kind.
	Lookup(v column.Value) (id uint32, ok bool)
	// LowerBound returns the smallest id whose value is >= v, Len() if none.
	// Only for sorted dictionaries.
	LowerBound(v column.Value) uint32
	// Identity returns a cache key for per-id results, or nil if there is none. Of two dictionaries
	// with the same identity, the shorter is a prefix of the longer.
	Identity() *Identity
}

// Identity is a token that is compared by address. Retaining it does not keep the identified object
// alive.
type Identity struct{ _ byte }

// InvertedIndex maps each dictionary id to a posting list.
type InvertedIndex interface {
	// Postings returns the documents with that id. The bitmap is read-only
	// and may share the segment's memory.
	Postings(id uint32) (*roaring.Bitmap, error)
	// SetDocs ORs the posting list of id into dst, which has one bit per document of the segment.
	SetDocs(id uint32, dst column.Bitmap) error
	// Count returns the number of documents with that id without decoding
	// them.
	Count(id uint32) uint32
}

// DocLister is an InvertedIndex that can list short posting lists without allocating a bitmap.
type DocLister interface {
	// AppendDocs appends the documents of id to dst in ascending order. It returns dst unchanged
	// and false if there are more than limit or listing is expensive; the caller then uses
	// Postings.
	AppendDocs(id uint32, limit int, dst []uint32) ([]uint32, bool, error)
}

// SortedIndex is the document range of each dictionary id of a sorted column.
type SortedIndex interface {
	// Range returns [start, end) of the documents whose id lies in [lo, hi].
	Range(lo, hi uint32) (start, end uint32)
}

// DateMicros converts days since the epoch to the unit of Metadata.MinTime and MaxTime. Infinite
// dates, and others that do not fit, saturate.
func DateMicros(days int64) int64 {
	const dayMicros = 86_400_000_000
	switch {
	case days > math.MaxInt64/dayMicros:
		return math.MaxInt64
	case days < math.MinInt64/dayMicros:
		return math.MinInt64
	}
	return days * dayMicros
}
