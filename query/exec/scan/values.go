package scan

import (
	"runtime"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
)

// Gather is like kernel.Gather, but reads the values of a dictionary, which may be packed.
func Gather(vals *segment.Values, ids []uint32, dst *column.Vector) {
	if !vals.Packed() {
		kernel.Gather(vals.Whole(), ids, dst)
		return
	}
	dst.Reset(vals.Type)
	if vals.Kind() != schema.KindBytes { // a remote dictionary that is read in blocks
		for _, id := range ids {
			part, first := vals.Part(int(id))
			dst.AppendFrom(part, int(id)-first)
		}
		return
	}
	for batch := range slices.Chunk(ids, gatherBatch) {
		appendPacked(vals, batch, dst)
	}
}

// gatherBatch is the number of packed values whose cache misses are overlapped.
const gatherBatch = 128

// appendPacked appends at most gatherBatch values of a packed dictionary to dst. Each value costs
// dependent cache misses on its offset and its bytes. Loading them in separate passes overlaps the
// misses of different values (group prefetching; Chen et al., "Improving Hash Join Performance
// through Prefetching", ICDE 2004).
func appendPacked(vals *segment.Values, ids []uint32, dst *column.Vector) {
	var (
		parts      [gatherBatch]*column.Vector
		rows       [gatherBatch]int
		values     [gatherBatch][]byte
		part       *column.Vector
		first, end int
	)
	for i, id := range ids {
		at := int(id)
		if at < first || at >= end {
			part, first = vals.Part(at)
			end = first + part.N
		}
		parts[i], rows[i] = part, at-first
	}
	for i, p := range parts[:len(ids)] {
		values[i] = p.Bytes(rows[i])
	}
	// Pull the values into the CPU cache before copying them. Go has no prefetch intrinsic, so read
	// the first and last byte of each.
	var loaded byte
	for _, b := range values[:len(ids)] {
		if len(b) > 0 {
			loaded += b[0] + b[len(b)-1]
		}
	}
	runtime.KeepAlive(loaded)
	for _, b := range values[:len(ids)] {
		dst.AppendBytes(b)
	}
}
