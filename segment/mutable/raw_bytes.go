package mutable

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// bytesValues reads a block of strings. Value i is data[offsets[i]:offsets[i+1]].
type bytesValues struct {
	offsets []uint32
	data    []byte
}

func (b *bytesValues) read(from, n int, dst *column.Vector) {
	dst.Grow(n, int(b.offsets[from+n]-b.offsets[from]))
	appendOffsets(dst, b.offsets[from:from+n+1])
	dst.Data = append(dst.Data, b.data[b.offsets[from]:b.offsets[from+n]]...)
}

// appendOffsets appends rebased offsets to dst. The caller must append the matching data next.
func appendOffsets(dst *column.Vector, offsets []uint32) {
	shift := uint32(len(dst.Data)) - offsets[0]
	for _, end := range offsets[1:] {
		dst.Offsets = append(dst.Offsets, end+shift)
	}
	dst.N += len(offsets) - 1
}

func (b *bytesValues) gather(docs []uint32, base uint32, dst *column.Vector) {
	for _, doc := range docs {
		row := doc - base
		dst.AppendBytes(b.data[b.offsets[row]:b.offsets[row+1]])
	}
}

func (b *bytesValues) match(uint32, int, segment.ValueRange, column.Bitmap) bool { return false }
