package scan

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/subcolumn"
	"github.com/alluviumdb/alluvium/segment"
)

// Column is a leaf column opened in one segment, shared by all workers. Missing columns and
// single-valued pseudo columns are constants. If the column's type was widened after the segment
// was written, its dictionary is cast once, or its raw values are cast on each read.
type Column struct {
	Type       schema.Type
	Source     segment.Column // the stored data; nil for constant columns and _seq
	Const      *column.Vector // the value of a constant column
	first      int64          // added to the value in seqs, or to the document ID, to get _seq or _row
	Seq        bool           // the column is _seq or _row; see openSeq
	seqs       segment.Column // stored row sequence numbers; nil unless the rows were reordered
	Cast       bool           // values must be cast from StoredType
	StoredType schema.Type    // type of the column in this segment
	Meta       *segment.ColumnMeta
	Dict       segment.Dictionary // nil if the column is not dictionary-encoded
	Ranges     segment.RangeIndex // nil if the column has no range index
	Values     *segment.Values    // dictionary values, cast to Type
	// Side is the 1-based join whose build side has the column, or 0 for a table column. outer is
	// true if rows may be unmatched.
	Side  int
	outer bool
	// Ordered is true if the dictionary is sorted, so that IDs compare like their values.
	Ordered bool
	// Protected is plan.LeafCol.Protected.
	Protected bool

	// Path is set if the column is a JSON path into a jsonb column. If the segment does not store
	// that path as a single sub-column, values are read from assembled instead of Source.
	Path      *subcolumn.Input
	assembled segment.JSONReader

	nullsMu    sync.Mutex // held while nulls is built
	nullsBuilt atomic.Bool
	nulls      column.Bitmap // one bit per document, set for NULL; built by NullBits, nil without NULLs
}

// The pseudo columns that a leaf can read.
const (
	pseudoSegment   = "_segment"
	pseudoPartition = "_partition"
	pseudoSeq       = "_seq"
	pseudoRow       = "_row"
	pseudoLoadedRow = "$loadedRow"
)

// open opens column lc of a segment; c is a zero Column.
func (c *Column) open(t *Task, seg segment.Segment, lc *plan.LeafCol) error {
	c.Type, c.Protected = lc.Type, lc.Protected
	if lc.Pseudo != "" {
		return c.openPseudo(seg, lc)
	}
	col, err := seg.Column(lc.ID)
	if err != nil {
		return fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, lc.Name, err)
	}
	if col == nil {
		if c.Const, err = t.missingValue(lc); err != nil {
			return fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, lc.Name, err)
		}
		return nil
	}
	c.Source, c.Meta, c.Dict = col, col.Meta(), col.Dictionary()
	c.StoredType = c.Meta.Type
	c.Cast = !SameValues(c.StoredType, lc.Type)
	if err := c.openRangeIndex(); err != nil {
		return fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, lc.Name, err)
	}
	return c.openDict(t.Ctx)
}

func (c *Column) openPseudo(seg segment.Segment, lc *plan.LeafCol) error {
	m := seg.Metadata()
	switch lc.Pseudo {
	case pseudoSegment:
		c.Const = column.NewConst(column.BytesValue(lc.Type, []byte(m.Name)), 1)
	case pseudoPartition:
		v := column.IntValue(lc.Type, int64(schema.PartitionColumnValue(m.Partition)))
		v.Null = !m.Streamed
		c.Const = column.NewConst(v, 1)
	case pseudoSeq, pseudoRow, pseudoLoadedRow:
		if !m.Streamed && lc.Pseudo == pseudoSeq || m.Streamed && lc.Pseudo == pseudoLoadedRow {
			c.Const = column.NewConst(column.NullValue(lc.Type), 1)
			return nil
		}
		return c.openSeq(seg, lc)
	default:
		return fmt.Errorf("exec: unknown pseudo-column %q", lc.Pseudo)
	}
	return nil
}

// openSeq opens _seq, its segment-relative form _row, or $loadedRow. Sequence numbers are stored if
// the rows were reordered, and are consecutive otherwise.
func (c *Column) openSeq(seg segment.Segment, lc *plan.LeafCol) (err error) {
	m := seg.Metadata()
	if c.seqs, err = seg.Column(segment.SeqColumnID); err != nil {
		return fmt.Errorf("segment %s, column %s: %w", m.Name, segment.SeqColumnName, err)
	}
	c.Seq = true
	switch {
	case lc.Pseudo == pseudoSeq && c.seqs == nil:
		c.first = int64(m.FirstSeq)
	case lc.Pseudo == pseudoRow && c.seqs != nil:
		c.first = -int64(m.FirstSeq)
	case lc.Pseudo == pseudoLoadedRow:
		c.first = int64(m.FirstRowNumber)
	}
	return nil
}

// SameValues reports whether two types have the same representation and ordering, so that no cast
// is needed between them.
func SameValues(a, b schema.Type) bool {
	if a == b {
		return true
	}
	if a.Kind() != b.Kind() || a.List != b.List {
		return false
	}
	if a.ID == schema.TypeNumeric || b.ID == schema.TypeNumeric {
		return a.ID == b.ID && a.Kind() == schema.KindInt64 && a.Scale == b.Scale
	}
	return a.IsText() && b.IsText() || a.IsInteger() && b.IsInteger()
}

func (c *Column) openDict(ctx *fn.Context) error {
	if c.Dict == nil {
		return nil
	}
	c.Values, c.Ordered = c.Dict.Values(), c.Dict.Sorted() && !kernel.IsStructured(c.Type)
	if !c.Cast {
		return nil
	}
	out := &column.Vector{}
	if err := castfn.Cast(ctx, c.Values.Whole(), c.Type, nil, out); err != nil {
		return fmt.Errorf("could not convert the column from its stored type %s: %w", c.StoredType, err)
	}
	c.Values, c.Dict = segment.ValuesOf(out.Flatten()), castDict{c.Dict}
	c.Ordered = c.Ordered && c.StoredType.IsNumeric() && c.Type.IsNumeric()
	return nil
}

// castDict wraps a dictionary whose values were cast to a wider type. Its lookups still expect the
// stored type; see CanLookup.
type castDict struct{ segment.Dictionary }

func (c *Column) uncountedBytes() int64 {
	if decoded, ok := c.Source.(segment.DecodedColumn); ok {
		return decoded.UncountedBytes()
	}
	return 0
}

// IsDict reports whether the column is read by ID, as dictionary and build-side columns are.
func (c *Column) IsDict() bool { return c.Dict != nil || c.IsBuildSide() }

// CanLookup reports whether the dictionary supports lookups with values of c.Type.
func (c *Column) CanLookup() bool { return c.Dict != nil && !c.Cast }

// HasNulls reports whether some document is NULL.
func (c *Column) HasNulls() bool {
	switch {
	case c.Const != nil:
		return c.Const.IsNull(0)
	case c.IsBuildSide():
		return c.outer || c.Values.HasNulls()
	case c.Source == nil:
		return false
	}
	n := c.Source.Nulls()
	return n != nil && !n.IsEmpty()
}

// NullBits returns a dense bitmap of the segment's NULL documents, or nil if there are none. The
// bitmap is built on first use, which aborts the query if the heap is full.
func (c *Column) NullBits(buf *pool.Buffers, docs uint32) column.Bitmap {
	if !c.nullsBuilt.Load() {
		c.buildNullBits(buf, docs)
	}
	return c.nulls
}

// buildNullBits does not use a sync.Once, because other workers would take the bitmap of an aborted call for one without NULLs.
func (c *Column) buildNullBits(buf *pool.Buffers, docs uint32) {
	c.nullsMu.Lock()
	defer c.nullsMu.Unlock()
	if !c.nullsBuilt.Load() && c.Source != nil && c.HasNulls() {
		// Reading one chunk of a wide table can build a NULL bitmap for every column before the scan checks for cancellation.
		resource.CheckUncharged(uint64(docs / 8))
		c.nulls = DenseBits(buf, c.Source.Nulls(), docs)
	}
	c.nullsBuilt.Store(true)
}

// openRangeIndex opens the range index of a column, if it has one.
func (c *Column) openRangeIndex() error {
	r, ok := c.Source.(segment.RangeIndexed)
	if !ok {
		return nil
	}
	var err error
	c.Ranges, err = r.RangeIndex()
	return err
}

// StoredID returns the ID of the underlying segment column, if there is one.
func (c *Column) StoredID() (uint32, bool) {
	switch {
	case c.seqs != nil:
		return segment.SeqColumnID, true
	case c.Source == nil || c.IsBuildSide():
		return 0, false
	}
	return c.Meta.ID, true
}

// NeverNull reports whether a column is stored in the segment and has no NULLs.
func (seg *Segment) NeverNull(col int) bool {
	c := seg.Cols[col]
	return c.Const == nil && c.Source != nil && !c.HasNulls()
}

// IntRange returns the bounds of a stored integer column. ok is false if the metadata has none, or
// if the column is stored with another type.
func (seg *Segment) IntRange(col int) (lo, hi int64, ok bool) {
	c := seg.Cols[col]
	return c.Meta.Min.I, c.Meta.Max.I, c.Meta.HasRange && !c.Cast
}
