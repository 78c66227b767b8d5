package scan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
)

// Gather is kernel.Gather for the values of a dictionary, which may be packed.
func Gather(vals *segment.Values, ids []uint32, dst *column.Vector) {
	if !vals.Packed() {
		kernel.Gather(vals.Whole(), ids, dst)
		return
	}
	dst.Reset(vals.Type)
	var part *column.Vector
	first, end := 0, 0
	data, offsets := dst.Data, slices.Grow(dst.Offsets, len(ids))
	for _, id := range ids {
		at := int(id)
		if at < first || at >= end {
			part, first = vals.Part(at)
			end = first + part.N
		}
		from, to := int(part.Offsets[at-first]), int(part.Offsets[at-first+1])
		if n := len(data); to-from <= shortCopy && from+shortCopy <= len(part.Data) && n+shortCopy <= cap(data) {
			// Later values overwrite the excess.
			*(*[shortCopy]byte)(data[n : n+shortCopy]) = [shortCopy]byte(part.Data[from:])
			data = data[:n+to-from]
		} else {
			data = append(data, part.Data[from:to]...)
		}
		offsets = append(offsets, uint32(len(data)))
	}
	dst.Data, dst.Offsets, dst.N = data, offsets, len(ids)
}

// shortCopy is the length up to which a copy of fixed size is faster than a call of memmove.
const shortCopy = 16
