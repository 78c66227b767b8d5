package temporal

import (
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// A table that has system time but no valid time is resolved as if every event were valid from
// -infinity to infinity. The two bounds are not stored, so they get synthetic column IDs, below the
// IDs of the Extra columns.
const (
	implicitFromID = math.MaxUint32 - 64 - iota
	implicitToID
)

// constantDate returns a reader for a date column that has the same value in every document.
func constantDate(id uint32, day int32) *intReader {
	c := &constantDateColumn{meta: metaOf(id, schema.Date), day: day}
	value := column.IntValue(schema.Date, int64(day))
	c.meta.HasRange, c.meta.Min, c.meta.Max = true, value, value
	return &intReader{col: c, meta: &c.meta, lo: 1}
}

type constantDateColumn struct {
	plain
	meta segment.ColumnMeta
	day  int32
}

// Meta implements segment.Column.
func (c *constantDateColumn) Meta() *segment.ColumnMeta { return &c.meta }

// Nulls returns nil, because no value is NULL.
func (*constantDateColumn) Nulls() *roaring.Bitmap { return nil }

// Read repeats the value n times.
func (c *constantDateColumn) Read(_ uint32, n int, dst *column.Vector) error {
	dst.Reset(schema.Date)
	for range n {
		dst.Int32s = append(dst.Int32s, c.day)
	}
	dst.N = n
	return nil
}

// Gather repeats the value for each document.
func (c *constantDateColumn) Gather(docs []uint32, dst *column.Vector) error {
	return c.Read(0, len(docs), dst)
}
