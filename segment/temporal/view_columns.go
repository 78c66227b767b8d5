package temporal

import (
	"math"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// unindexed implements the index methods of segment.Column for a column without indexes.
type unindexed struct{}

// Zones implements segment.Column.
func (unindexed) Zones() *segment.Zones { return nil }

// Inverted returns no index.
func (unindexed) Inverted() segment.InvertedIndex { return nil }

// Ranges returns no ranges.
func (unindexed) Ranges() segment.SortedIndex { return nil }

// MatchRange reports that there is no fast path.
func (unindexed) MatchRange(uint32, int, segment.ValueRange, column.Bitmap) (bool, error) {
	return false, nil
}

// gatherColumn reads a column through a sorted selection vector, which may repeat documents. It
// shares the dictionary.
type gatherColumn struct {
	unindexed
	of   segment.Column
	meta *segment.ColumnMeta
	docs []uint32

	once  sync.Once
	nulls *roaring.Bitmap
}

func newGatherColumn(of segment.Column, docs []uint32) *gatherColumn {
	return &gatherColumn{of: of, docs: docs, meta: pickedMeta(of.Meta())}
}

// Meta implements segment.Column.
func (c *gatherColumn) Meta() *segment.ColumnMeta { return c.meta }

// Dictionary returns the underlying column's dictionary.
func (c *gatherColumn) Dictionary() segment.Dictionary { return c.of.Dictionary() }

// Nulls returns the documents that are NULL.
func (c *gatherColumn) Nulls() *roaring.Bitmap {
	c.once.Do(func() {
		below := c.of.Nulls()
		if below == nil || below.IsEmpty() {
			return
		}
		nulls := roaring.New()
		for i, d := range c.docs {
			if below.Contains(d) {
				nulls.Add(uint32(i))
			}
		}
		if !nulls.IsEmpty() {
			c.nulls = nulls
		}
	})
	return c.nulls
}

// ReadIDs implements segment.Column by gathering from the underlying column.
func (c *gatherColumn) ReadIDs(from uint32, dst []uint32) {
	c.of.GatherIDs(c.docs[from:int(from)+len(dst)], dst)
}

// GatherIDs gathers the ids of some documents.
func (c *gatherColumn) GatherIDs(docs []uint32, dst []uint32) { c.of.GatherIDs(c.below(docs), dst) }

// below maps view documents to underlying documents.
func (c *gatherColumn) below(docs []uint32) []uint32 {
	out := make([]uint32, len(docs))
	for i, d := range docs {
		out[i] = c.docs[d]
	}
	return out
}

// MatchIDs tests the ids one by one.
func (c *gatherColumn) MatchIDs(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	ids := make([]uint32, n)
	c.ReadIDs(from, ids)
	matchIDs(ids, set, dst)
}

func matchIDs(ids []uint32, set segment.IDSet, dst column.Bitmap) {
	clear(dst[:column.Words(len(ids))])
	for i, id := range ids {
		if set.Contains(id) {
			dst.Set(i)
		}
	}
}

// Read implements segment.Column by gathering from the underlying column.
func (c *gatherColumn) Read(from uint32, n int, dst *column.Vector) error {
	return c.of.Gather(c.docs[from:int(from)+n], dst)
}

// Gather gathers the values of some documents.
func (c *gatherColumn) Gather(docs []uint32, dst *column.Vector) error {
	return c.of.Gather(c.below(docs), dst)
}

// plain stubs the dictionary methods of segment.Column.
type plain struct{ unindexed }

// Dictionary implements segment.Column.
func (plain) Dictionary() segment.Dictionary { return nil }

// ReadIDs must not be called, because the column has no dictionary.
func (plain) ReadIDs(uint32, []uint32) {}

// GatherIDs must not be called, because the column has no dictionary.
func (plain) GatherIDs([]uint32, []uint32) {}

// MatchIDs must not be called, because the column has no dictionary.
func (plain) MatchIDs(uint32, int, segment.IDSet, column.Bitmap) {}

// intColumn is an in-memory integer column.
type intColumn struct {
	plain
	meta  segment.ColumnMeta
	vals  []int64
	nulls *roaring.Bitmap
}

// newIntColumn returns a column with the type of like and no NULLs. The minimum integer means
// -infinity.
func newIntColumn(like *segment.ColumnMeta, vals []int64) *intColumn {
	return newNullable(like, vals, nil)
}

// newNullable is newIntColumn with a null bitmap.
func newNullable(like *segment.ColumnMeta, vals []int64, nulls *roaring.Bitmap) *intColumn {
	c := &intColumn{vals: vals, nulls: nulls, meta: segment.ColumnMeta{ID: like.ID, Name: like.Name, Type: like.Type, Encoding: segment.EncodingRaw}}
	if nulls != nil {
		c.meta.Nulls = uint32(nulls.GetCardinality())
	}
	lo, hi := int64(math.MaxInt64), int64(math.MinInt64)
	for i, x := range vals {
		if nulls == nil || !nulls.Contains(uint32(i)) {
			lo, hi = min(lo, x), max(hi, x)
		}
	}
	if lo <= hi {
		c.meta.HasRange, c.meta.Min, c.meta.Max = true, column.IntValue(like.Type, lo), column.IntValue(like.Type, hi)
	}
	return c
}

// newRowNumbers returns a _seq column with the values first + docs[i].
func newRowNumbers(first uint64, docs []uint32) *intColumn {
	vals := make([]int64, len(docs))
	for i, d := range docs {
		vals[i] = int64(first) + int64(d)
	}
	return newIntColumn(&segment.ColumnMeta{ID: segment.SeqColumnID, Name: segment.SeqColumnName, Type: schema.Int64}, vals)
}

// Meta implements segment.Column.
func (c *intColumn) Meta() *segment.ColumnMeta { return &c.meta }

// Nulls returns the documents that are NULL.
func (c *intColumn) Nulls() *roaring.Bitmap { return c.nulls }

// Read implements segment.Column.
func (c *intColumn) Read(from uint32, n int, dst *column.Vector) error {
	dst.Reset(c.meta.Type)
	dst.Resize(n)
	for i := range n {
		c.put(dst, i, from+uint32(i))
	}
	return nil
}

// put copies the value of a document to row i.
func (c *intColumn) put(dst *column.Vector, i int, doc uint32) {
	if c.nulls != nil && c.nulls.Contains(doc) {
		dst.SetNull(i)
		return
	}
	putNumber(dst, i, c.vals[doc])
}

// Gather copies the values of some documents.
func (c *intColumn) Gather(docs []uint32, dst *column.Vector) error {
	dst.Reset(c.meta.Type)
	dst.Resize(len(docs))
	for i, d := range docs {
		c.put(dst, i, d)
	}
	return nil
}

func putNumber(dst *column.Vector, i int, x int64) {
	if dst.Kind() == schema.KindInt32 {
		dst.Int32s[i] = int32(x)
		return
	}
	dst.Int64s[i] = x
}

// seqColumn computes its values from each row's sequence number.
type seqColumn struct {
	plain
	meta  segment.ColumnMeta
	s     *source
	docs  []uint32 // selected documents; nil selects all
	value func(seq uint64) uint64
}

// Meta implements segment.Column.
func (c *seqColumn) Meta() *segment.ColumnMeta { return &c.meta }

// Nulls returns nil, because no value is NULL.
func (c *seqColumn) Nulls() *roaring.Bitmap { return nil }

// Read implements segment.Column.
func (c *seqColumn) Read(from uint32, n int, dst *column.Vector) error {
	docs := make([]uint32, n)
	for i := range docs {
		docs[i] = from + uint32(i)
	}
	return c.Gather(docs, dst)
}

// Gather computes the values of some documents.
func (c *seqColumn) Gather(docs []uint32, dst *column.Vector) error {
	if c.docs != nil {
		below := make([]uint32, len(docs))
		for i, d := range docs {
			below[i] = c.docs[d]
		}
		docs = below
	}
	seqs := make([]int64, len(docs))
	if s := c.s; s.seqs == nil {
		for i, d := range docs {
			seqs[i] = int64(s.first) + int64(d)
		}
	} else {
		// Gather may be called concurrently, so it cannot share the buffers of the reader s.seqs.
		own := intReader{col: s.seqs.col, meta: s.seqs.meta}
		if err := own.gather(docs, seqs); err != nil {
			return err
		}
	}
	dst.Reset(c.meta.Type)
	dst.Resize(len(docs))
	for i, seq := range seqs {
		putNumber(dst, i, int64(c.value(uint64(seq))))
	}
	return nil
}
