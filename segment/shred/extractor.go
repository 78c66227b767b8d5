package shred

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// batchRows is the number of rows that are processed at a time.
const batchRows = 2048

// OpenText returns a reader for a JSON path in column id, which stores whole documents instead of
// sub-columns. See segment.JSONPaths.Open.
func OpenText(seg segment.Segment, id uint32, keys []string) segment.JSONReader {
	find := Find
	if seg.Metadata().Column(id).Type == schema.JSON {
		find = FindVerbatim
	}
	return &extractor{seg: seg, id: id, find: func(doc []byte) ([]byte, error) { return find(doc, keys), nil }}
}

// extractor reads a path by searching each row of one column. The zero value reads only NULLs.
type extractor struct {
	seg  segment.Segment
	id   uint32
	find func(row []byte) ([]byte, error) // returns nil if the path is missing
}

var vectors = sync.Pool{New: func() any { return new(column.Vector) }}

// Read implements segment.JSONReader.
func (x *extractor) Read(from uint32, n int, dst *column.Vector) error {
	return x.extract(n, dst, func(c segment.Column, v *column.Vector) error { return c.Read(from, n, v) })
}

// Gather implements segment.JSONReader.
func (x *extractor) Gather(docs []uint32, dst *column.Vector) error {
	return x.extract(len(docs), dst, func(c segment.Column, v *column.Vector) error { return c.Gather(docs, v) })
}

func (x *extractor) extract(n int, dst *column.Vector, read func(segment.Column, *column.Vector) error) error {
	resetOutput(dst, n)
	if x.seg == nil {
		dst.Offsets, dst.N = append(dst.Offsets, make([]uint32, n)...), n
		dst.Nulls.SetAll(n)
		return nil
	}
	rows := vectors.Get().(*column.Vector)
	defer vectors.Put(rows)
	col, err := openColumn(x.seg, x.id)
	if err == nil {
		err = read(col, rows)
	}
	for i := 0; i < n && err == nil; i++ {
		var value []byte
		if !rows.IsNull(i) {
			value, err = x.find(rows.Bytes(i))
		}
		if dst.AppendBytes(value); value == nil {
			dst.Nulls.Set(i)
		}
	}
	trimNulls(dst)
	return err
}

// resetOutput empties dst and gives it a null bitmap for n rows.
func resetOutput(dst *column.Vector, n int) {
	dst.Reset(schema.JSONB)
	dst.Nulls = append(dst.Nulls, make(column.Bitmap, column.Words(n))...)
}

func trimNulls(dst *column.Vector) {
	if !dst.Nulls.Any() {
		dst.Nulls = dst.Nulls[:0]
	}
}

// openColumn opens a column that must exist.
func openColumn(seg segment.Segment, id uint32) (segment.Column, error) {
	col, err := seg.Column(id)
	if err == nil && col == nil {
		err = errCorrupt
	}
	return col, err
}
