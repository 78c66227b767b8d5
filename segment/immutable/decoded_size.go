package immutable

import (
	"context"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// ErrTooLarge reports that a segment exceeds a limit of CheckDecodedSize.
var ErrTooLarge = errors.New("the decoded values are too large")

// CheckDecodedSize returns an error that wraps ErrTooLarge if the strings, arrays and documents of the
// segment decode to more than columnLimit bytes in one column, or to more than totalLimit bytes in all.
// A valid file of a few bytes can hold gigabytes of repeated values, so call it before Check or any read
// of a file from an untrusted source.
func (s *Segment) CheckDecodedSize(ctx context.Context, columnLimit, totalLimit int64) error {
	total := s.nullBitmapBytes()
	if total > totalLimit || column.BufferBytes(schema.Int64, int(s.NumDocs())) > columnLimit {
		return fmt.Errorf("%w: too many rows or array elements", ErrTooLarge)
	}
	z := sizer{seg: s, limit: columnLimit, sizes: map[int]int64{}}
	return segment.Guard(func() error {
		for i := range s.columns {
			size, err := z.measure(ctx, i)
			switch total += size; {
			case err != nil:
				return err
			case size > columnLimit:
				return fmt.Errorf("%w: more than %d bytes in column %q", ErrTooLarge, columnLimit, s.footer.Columns[i].Meta.Name)
			case total > totalLimit:
				return fmt.Errorf("%w: more than %d bytes in all columns", ErrTooLarge, totalLimit)
			}
		}
		return nil
	})
}

// nullBitmapBytes estimates the memory of opening all columns. The file omits the NULL bitmap of a column
// that has only NULLs, so the reader creates it.
func (s *Segment) nullBitmapBytes() (size int64) {
	const nullsPerByte = 1024 // a run container of 65,536 rows takes about 64 bytes
	add := func(c *format.Column) {
		for ; c != nil; c = c.Child {
			size += int64(c.Meta.Nulls) / nullsPerByte
		}
	}
	for i := range s.footer.Columns {
		add(&s.footer.Columns[i])
	}
	for i := range s.footer.StarTrees {
		s.footer.StarTrees[i].EachColumn(add)
	}
	return size
}

// sizer measures the variable-length data of columns. Its methods return early once a size exceeds
// limit, and decode only what they have found to be within it.
type sizer struct {
	seg   *Segment
	limit int64
	sizes map[int]int64 // by position in the directory
}

// sizerBatchRows is the number of rows that readers are assumed to decode at once.
const sizerBatchRows = 4096

// measure returns the size of column i of the directory.
func (z *sizer) measure(ctx context.Context, i int) (int64, error) {
	size, known := z.sizes[i]
	if known {
		return size, nil
	}
	c, err := z.seg.column(i)
	if err != nil {
		return 0, err
	}
	switch v := c.vals.(type) {
	case shreddedValues:
		size, err = z.measureDocuments(ctx, c)
	case *listValues:
		if size = column.BufferBytes(v.child.meta.Type, int(v.child.rows)); size <= z.limit {
			size += z.measureStrings(v.child, v.child.meta.Nulls) // one row can have all elements
		}
	default:
		size = z.measureStrings(c, sizerBatchRows)
	}
	z.sizes[i] = size
	return size, errors.Join(err, ctx.Err())
}

// measureStrings returns the size of a column's strings, or 0 for another type. A NULL row decodes to a
// dictionary entry too, but only until its batch is consumed, so at most maxNulls such rows count.
func (z *sizer) measureStrings(c *Column, maxNulls uint32) int64 {
	if v, ok := c.vals.(chunkedValues); ok {
		return v.c.UncompressedBytes()
	}
	if c.dict == nil || c.meta.Type.Kind() != schema.KindBytes {
		return 0
	}
	values := c.dict.Values()
	if values.Packed() && values.MemoryBytes() > z.limit {
		return values.MemoryBytes()
	}
	lengths := make([]uint32, 0, values.N)
	for len(lengths) < values.N {
		part, _ := values.Part(len(lengths))
		for i := range part.N {
			lengths = append(lengths, uint32(len(part.Bytes(i))))
		}
	}
	var size int64
	var ids [idStep]uint32
	for from := 0; from < int(c.rows) && size <= z.limit; from += idStep {
		part := ids[:min(idStep, int(c.rows)-from)]
		c.ids.Read(uint32(from), part)
		for i, id := range part {
			if id == 0 && c.nulls != nil && c.nulls.ContainsInt(from+i) {
				if maxNulls == 0 {
					continue
				}
				maxNulls--
			}
			size += int64(lengths[id])
		}
	}
	return size
}

// measureDocuments returns the size of a shredded column. Only reassembly shows how often each key is
// printed, so it reads as many documents at a time as would fit if they had all keys.
func (z *sizer) measureDocuments(ctx context.Context, c *Column) (int64, error) {
	dir := c.meta.JSON.(*shred.Directory)
	var inputs, members int64
	for _, id := range dir.SubColumns() { // a crafted file can list one sub-column for many paths
		n, err := z.measure(ctx, z.seg.byID[id])
		if inputs += n; err != nil || inputs > z.limit {
			return inputs, err
		}
	}
	const numberBytes = 32 // a number and its punctuation
	for i := range dir.Paths {
		members += int64(len(dir.Paths[i].Key())) + numberBytes
	}
	step := int(max(1, min(sizerBatchRows, z.limit/members)))
	var size int64
	var docs column.Vector
	for from := 0; from < int(c.rows) && size <= z.limit; from += step {
		if err := errors.Join(ctx.Err(), c.Read(uint32(from), min(step, int(c.rows)-from), &docs)); err != nil {
			return 0, err
		}
		size += int64(len(docs.Data))
	}
	return size, nil
}
