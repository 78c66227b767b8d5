// Package mutable implements the consuming segment: an in-memory columnar segment with one writer
// and any number of lock-free readers.
//
// Rows fill blocks of segment.BlockRows. A full block is closed: it is packed, indexed and
// immutable from then on. The writer touches only the unpublished rows of the open block. Commit
// atomically swaps in a state with the published row count and arrays, and readers never access
// rows beyond that count. Three rules make this safe:
//
//   - Arrays are append-only. Growth allocates a new array, and existing readers keep the old one.
//   - Words shared with unpublished rows, such as null bitmaps and dictionary hash slots, are
//     accessed atomically.
//   - A part, dictView or state is immutable once published.
//
// The only locks guard the lazily built vector index and jsonb sub-columns. The writer takes neither.
//
// Lock order: pathCache.mu and growingVectors.mu are never nested.
package mutable

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/invariants"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Errors of Append and Commit, checked with errors.Is.
var (
	// ErrSealed is returned when rows are added or published after Seal.
	ErrSealed = errors.New("consuming segment is sealed")
	// ErrFull is returned if a batch would overflow document IDs or offsets. No rows are appended,
	// and the caller should continue in a new segment.
	ErrFull = errors.New("consuming segment is full")
	// ErrBatch is returned for a batch that does not match the schema. No rows of the batch are
	// appended.
	ErrBatch = errors.New("batch does not match the segment's schema")
)

// MaxErrors is the number of rejected records that a segment stores. Further ones are only counted.
const MaxErrors = 1000

// maxRows bounds the document ids of a segment.
const maxRows = 1 << 31

// Config describes a consuming segment.
type Config struct {
	Name  string
	Table *schema.Table
	// Partition, FirstSeq and StartOffset locate the segment's first row in the stream.
	Partition   uint32
	FirstSeq    uint64
	StartOffset string
	// CreatedMicros is the creation time, as chosen by the node that proposed creating the segment.
	CreatedMicros int64
	// TimeColumn is the id of the table's time column. Zero means the one that
	// the table's config names, if any.
	TimeColumn uint32
	// PathCacheBytes is the size at which the cache of JSON paths takes no further paths; 0 means no limit.
	PathCacheBytes int64
}

// Commit describes the source records of newly published rows. Counts are deltas, not totals.
type Commit struct {
	// NextOffset is the stream offset after the last consumed record.
	NextOffset string
	// Mark is a fingerprint of the last record. It is used to detect that the stream was truncated or recreated.
	// An empty string keeps the previous mark.
	Mark string
	// Records counts consumed stream records, and Rejected counts rejected ones.
	Records, Rejected uint64
	// Errors describes rejected records. A segment stores the first MaxErrors.
	Errors []segment.RowError
	// Marks holds the commit's new entries for the segment's sparse mapping from stream offsets to
	// row sequence numbers. MarkDue determines which records get an entry.
	Marks []segment.SeqMark
}

// Segment is a consuming segment. Append, Commit and Seal must be called from a single goroutine.
// All other methods are safe for concurrent use.
type Segment struct {
	cfg    Config
	growth *segment.Identity
	cols   []*columnWriter
	// vectors holds the vector indexes, keyed by position in cols. The map itself is immutable.
	vectors map[int]*growingVectors
	paths   pathCache
	rows    uint32 // number of appended rows, including unpublished rows
	marks   []segment.SeqMark
	errors  []segment.RowError
	// scratch and runs are reusable buffers. scratch holds up to one block of dictionary IDs, and
	// runs holds the columns that Append passes to AppendRuns.
	scratch []uint32
	runs    []column.Encoded

	state        atomic.Pointer[state]
	sealed       atomic.Bool
	bytes        atomic.Int64
	errorBytes   atomic.Int64 // of errors
	packedBytes  atomic.Int64
	columnBytes  atomic.Int64
	growingBytes atomic.Int64
}

// New returns an empty consuming segment. It returns segment.ErrUnsupported if the table's segments
// could not be sealed.
func New(cfg Config) (*Segment, error) {
	if cfg.Table == nil || cfg.Table.Schema == nil {
		return nil, errors.New("cannot create a consuming segment: the table schema is missing")
	}
	s := &Segment{cfg: cfg, growth: new(segment.Identity), vectors: map[int]*growingVectors{}}
	s.paths.bytes = lazyIndexes.newShare(s)
	if s.cfg.TimeColumn == 0 {
		s.cfg.TimeColumn = timeColumn(cfg.Table)
	}
	for i := range cfg.Table.Schema.Fields {
		f := &cfg.Table.Schema.Fields[i]
		w, err := newColumnWriter(f, storageOf(cfg.Table, f))
		if err != nil {
			return nil, fmt.Errorf("column %q: %w", f.Name, err)
		}
		s.cols = append(s.cols, w)
		if x := newGrowingVectors(s, f); x != nil {
			s.vectors[i] = x
		}
	}
	s.marks = []segment.SeqMark{{Offset: cfg.StartOffset, Seq: cfg.FirstSeq}}
	s.account()
	s.state.Store(s.publish(&state{next: cfg.StartOffset}, Commit{NextOffset: cfg.StartOffset}))
	return s, nil
}

// timeColumn returns the id of the time column that the table's config names.
func timeColumn(t *schema.Table) uint32 {
	if t.Config == nil || t.Config.TimeColumn == "" {
		return 0
	}
	if i := t.Schema.Index(t.Config.TimeColumn); i >= 0 {
		return t.Schema.Fields[i].ID
	}
	return 0
}

// storage holds a column's encoding and index options.
type storage struct {
	dictionary   bool // always use a dictionary, regardless of cardinality
	noDictionary bool
	lookedUp     bool // the column is part of a unique key; see schema.Table.LooksUp
	// warmsUp keeps dictionary encoding during the first blocks even if most of their values are
	// new. See warmUpBlocks.
	warmsUp  bool
	inverted bool
	sorted   bool   // the table's sort column; rows are sorted only when sealed
	codec    string // compression codec; only validated here, and applied when the segment is sealed
	// pages enables in-memory compression of string pages. It is set for JSON columns, because
	// documents are large and decompressing them costs less than parsing them.
	pages bool
}

func storageOf(t *schema.Table, f *schema.Field) storage {
	document := f.Type.ID == schema.TypeJSON || f.Type.ID == schema.TypeJSONB
	if t.Config == nil {
		return storage{pages: document}
	}
	ix := &t.Config.Indexing
	return storage{
		pages:        document,
		dictionary:   slices.Contains(ix.Dictionary, f.Name) || f.Type.ID == schema.TypeSymbol,
		noDictionary: slices.Contains(ix.NoDictionary, f.Name),
		lookedUp:     t.LooksUp(f),
		inverted:     slices.Contains(ix.Inverted, f.Name),
		sorted:       ix.SortedColumn == f.Name,
		codec:        ix.Compression[f.Name],
	}
}

// Append copies a batch of rows into the segment. The batch's columns must be in schema order. The
// rows are not visible until Commit. On error, no rows are appended.
func (s *Segment) Append(rows *column.Batch) error {
	s.runs = s.runs[:0]
	for _, v := range rows.Cols {
		s.runs = append(s.runs, column.Encoded{N: rows.N, Values: v})
	}
	defer clear(s.runs)
	return s.AppendRuns(rows.N, s.runs)
}

// AppendRuns is like Append but accepts dictionary-encoded columns, whose distinct values are
// looked up only once. The resulting segment is the same.
func (s *Segment) AppendRuns(rows int, cols []column.Encoded) error {
	return s.AppendRows(Rows{N: rows, Cols: cols})
}

// AppendRows is like Append, for rows of another segment with the same schema.
func (s *Segment) AppendRows(b Rows) error {
	if s.sealed.Load() {
		return ErrSealed
	}
	if err := s.check(&b); err != nil {
		return err
	}
	rows := b.N
	s.growScratch(rows)
	for from := 0; from < rows; {
		at := int(s.rows % segment.BlockRows)
		n := min(rows-from, segment.BlockRows-at)
		if n < parallelAppendRows {
			for i, w := range s.cols {
				b.take(w, i, from, n, at, s.scratch)
			}
		} else {
			s.appendParallel(b, from, n, at)
		}
		s.rows += uint32(n)
		from += n
	}
	s.account()
	return nil
}

// parallelAppendRows is the batch size at which columns are appended in parallel. Stream batches
// are smaller and get parallelism from partitions.
const parallelAppendRows = 32 << 10

// scratches holds the ID buffers of parallel append workers.
var scratches = sync.Pool{New: func() any { return new([segment.BlockRows]uint32) }}

// appendParallel runs columnWriter.take for all columns on up to GOMAXPROCS goroutines.
func (s *Segment) appendParallel(b Rows, from, n, at int) {
	var next atomic.Int64
	work := func(scratch []uint32) {
		for i := int(next.Add(1)) - 1; i < len(s.cols); i = int(next.Add(1)) - 1 {
			b.take(s.cols[i], i, from, n, at, scratch)
		}
	}
	var g safego.Group
	for range min(runtime.GOMAXPROCS(0), len(s.cols)) - 1 {
		g.Start(func() error {
			own := scratches.Get().(*[segment.BlockRows]uint32)
			defer scratches.Put(own)
			work(own[:])
			return nil
		})
	}
	g.Run(func() error { work(s.scratch); return nil })
	if err := g.Wait(); err != nil {
		// The columns now differ in length, so the segment is unusable. Panic, because a caller
		// that received an error might append again.
		panic(err)
	}
}

// growScratch sizes the scratch buffer for appending n rows. To save memory in small segments, it
// allocates a full block's worth only if the rows complete a block.
func (s *Segment) growScratch(n int) {
	if uint64(s.rows%segment.BlockRows)+uint64(n) >= segment.BlockRows {
		n = segment.BlockRows
	}
	if cap(s.scratch) < n {
		s.scratch = make([]uint32, min(max(n, 2*cap(s.scratch)), segment.BlockRows))
	}
}

// check validates a batch up front so that appending is atomic.
func (s *Segment) check(b *Rows) error {
	rows, cols := b.N, b.Cols
	if len(cols) != len(s.cols) {
		return fmt.Errorf("%w: %d columns instead of %d", ErrBatch, len(cols), len(s.cols))
	}
	if uint64(s.rows)+uint64(rows) > maxRows {
		return fmt.Errorf("%w: more than %d rows", ErrFull, maxRows)
	}
	for i, w := range s.cols {
		var err error
		if d := b.documentsOf(i); d != nil {
			err = w.checkSize(d.size(), d.size)
		} else {
			err = w.check(&cols[i], rows)
		}
		if err != nil {
			return fmt.Errorf("column %q: %w", w.name, err)
		}
	}
	return nil
}

// account brings Bytes and PackedBytes up to date.
func (s *Segment) account() {
	held, packed, largest := int64(cap(s.scratch))*4, int64(0), int64(0)
	open, closed := int(s.rows%segment.BlockRows), int64(0)
	for _, w := range s.cols {
		held, closed = held+w.heldBytes(), closed+w.closedBytes
		size := w.packedSize(open)
		packed, largest = packed+size, max(largest, size)
	}
	s.bytes.Store(held)
	s.growingBytes.Store(held - closed)
	s.packedBytes.Store(packed)
	s.columnBytes.Store(largest)
}

// Commit atomically publishes all appended rows and the stream position in c.
func (s *Segment) Commit(c Commit) error {
	if s.sealed.Load() {
		return ErrSealed
	}
	if n := min(len(c.Errors), MaxErrors-len(s.errors)); n > 0 {
		s.errors = append(s.errors, c.Errors[:n]...)
		s.errorBytes.Add(segment.RowErrorBytes(c.Errors[:n]))
	}
	s.marks = append(s.marks, c.Marks...)
	s.state.Store(s.publish(s.state.Load(), c))
	return nil
}

// MarkDue returns the sequence number at which the next SeqMark (a mapping from a stream position
// to a row) is due. That is the first block boundary after seq, in a segment whose first sequence
// number is first. The first record at or after the boundary gets the mark. Marks thus do not
// depend on batch sizes, and consuming the same records again yields the same segment.
func MarkDue(first, seq uint64) uint64 {
	return seq + segment.BlockRows - (seq-first)%segment.BlockRows
}

// LastMark returns the most recent mapping from a stream offset to a row sequence number.
func (s *Segment) LastMark() segment.SeqMark { return s.marks[len(s.marks)-1] }

// publish returns the state that results from applying commit c to prev.
func (s *Segment) publish(prev *state, c Commit) *state {
	st := &state{
		seg:      s,
		rows:     s.rows,
		next:     c.NextOffset,
		mark:     cmp.Or(c.Mark, prev.mark),
		records:  prev.records + c.Records,
		rejected: prev.rejected + c.Rejected,
		marks:    s.marks,
		errors:   s.errors,
		cols:     make([]columnState, len(s.cols)),
		views:    make([]atomic.Pointer[Column], len(s.cols)),
	}
	for i, w := range s.cols {
		st.cols[i] = w.state()
	}
	return st
}

// Snapshot returns an immutable view of the published rows. It is lock-free and never blocks the
// writer.
func (s *Segment) Snapshot() *View { return newView(s.state.Load()) }

// Seal makes the segment read-only. Rows that were appended but not committed are discarded.
func (s *Segment) Seal() {
	if s.sealed.Load() {
		invariants.Violated("segment %s sealed twice", s.cfg.Name)
	}
	s.sealed.Store(true)
}

// Rows returns the number of published rows.
func (s *Segment) Rows() uint32 { return s.state.Load().rows }

// Records returns the number of source records that have been published.
func (s *Segment) Records() uint64 { return s.state.Load().records }

// Oldest returns the time of the oldest published row, in the units of segment.Metadata.MinTime. ok
// is false if no row has a time.
func (s *Segment) Oldest() (at int64, ok bool) {
	st := s.state.Load()
	fields := s.cfg.Table.Schema.Fields
	for i := range fields {
		if fields[i].ID == s.cfg.TimeColumn && s.cfg.TimeColumn != 0 {
			at, _, ok = timesOf(st.column(i).Meta())
		}
	}
	return at, ok
}

// Bytes returns the memory that the segment holds, with arrays at their full
// capacity. Memory that only older views still hold is not counted.
func (s *Segment) Bytes() int64 {
	n := s.bytes.Load() + s.paths.bytes.Load() + s.errorBytes.Load()
	for _, x := range s.vectors {
		n += x.bytes.Load()
	}
	return n
}

// OverheadBytes estimates the memory of the columns' writers, views and metadata, which Bytes omits. An empty
// segment has it too, so sealing a consuming segment early does not reduce it.
func (s *Segment) OverheadBytes() int64 {
	const bytesPerColumn = 2 << 10
	return bytesPerColumn * int64(len(s.cols))
}

// GrowingBytes returns the part of Bytes that is in arrays that still grow: those of the open block and the dictionaries.
// An append can briefly need three times as much. It may replace all of those arrays with ones of twice the size,
// while queries use the old ones until Commit.
func (s *Segment) GrowingBytes() int64 { return s.growingBytes.Load() }

// PackedBytes estimates the size of the sealed segment without sort or
// compression.
func (s *Segment) PackedBytes() int64 { return s.packedBytes.Load() }

// LargestColumnBytes returns the part of PackedBytes that the largest column takes.
func (s *Segment) LargestColumnBytes() int64 { return s.columnBytes.Load() }

// Metadata describes the currently published rows.
func (s *Segment) Metadata() *segment.Metadata { return s.state.Load().metadata() }
