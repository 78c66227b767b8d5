package build

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// PlainSizes holds, by column ID, the bytes of variable-length values that a build loads from a
// segment. They can be thousands of times the size of the file, in which JSON documents are shredded
// and strings are compressed.
type PlainSizes map[uint32]int64

// Add adds the sizes of another input of the same merge.
func (s PlainSizes) Add(other PlainSizes) {
	for id, n := range other {
		s[id] += n
	}
}

// LargestWith returns the size of the largest column if other, which may be nil, were added.
func (s PlainSizes) LargestWith(other PlainSizes) (most int64) {
	for _, sizes := range []PlainSizes{s, other} {
		for id := range sizes {
			most = max(most, s[id]+other[id])
		}
	}
	return most
}

// BuildBytes estimates the peak memory of a build with the given number of input rows. A build holds
// one column at a time, both plain and encoded, and a few numbers for each row.
func (s PlainSizes) BuildBytes(rows int64) int64 { return 2*s.LargestWith(nil) + 32*rows }

// MeasurePlain decodes the variable-length columns of seg, a few rows at a time, to find their sizes.
func MeasurePlain(ctx context.Context, seg segment.Segment) (PlainSizes, error) {
	sizes := PlainSizes{}
	for _, meta := range seg.Metadata().Columns {
		if k := meta.Type.Kind(); segment.Hidden(meta.ID) || k != schema.KindBytes && k != schema.KindList {
			continue
		}
		c, err := seg.Column(meta.ID)
		if err == nil {
			sizes[meta.ID], err = plainSize(ctx, c, int(seg.NumDocs()))
		}
		if err != nil {
			return nil, err
		}
	}
	return sizes, nil
}

func plainSize(ctx context.Context, c segment.Column, rows int) (size int64, err error) {
	if dict := c.Dictionary(); dict != nil {
		err := dict.Values().Each(0, dict.Values().N, func(_ int, v *column.Vector) error {
			size += int64(v.DataBytes())
			return nil
		})
		return size, err
	}
	const step = 1024
	var block column.Vector
	for from := 0; from < rows; from += step {
		if err := c.Read(uint32(from), min(step, rows-from), &block); err != nil {
			return 0, err
		}
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		size += vectorBytes(block.Flatten())
	}
	return size, nil
}
