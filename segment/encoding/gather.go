package encoding

// denseGather is the number of documents in a block above which it is cheaper
// to unpack the block than to fetch values one by one.
var denseGather = denseGatherPlain

const (
	denseGatherPlain  = 64
	denseGatherAVX2   = 32
	denseGatherAVX512 = 8
	// sparseGather is the average number of requested documents per block below which Gather
	// extracts each value separately instead of grouping the documents by block.
	sparseGather = 24
)

// isDense reports whether more than denseGather of the leading docs are in block b. docs must be
// sorted.
func isDense(docs []uint32, b uint32) bool {
	return len(docs) > denseGather && docs[denseGather]/BlockLen == b
}

// isSparse reports whether the sorted docs are so sparse that they should be fetched without
// grouping by block, which avoids one branch misprediction per block.
func isSparse(docs []uint32) bool {
	span := uint64(docs[len(docs)-1]-docs[0]) + BlockLen
	return uint64(len(docs))*BlockLen < sparseGather*span
}

// fetchPacked sets dst[i] to the value at position docs[i] of words, which is bit-packed at w bits
// per value. It requires 1 <= w <= 32.
func fetchPacked(dst []uint32, docs []uint32, words []uint64, w uint) {
	const lanes = 2 * lanePairs
	rows := View[uint32](Bytes(words))
	mask := lowMask(w)
	dst = dst[:len(docs)]
	for i, doc := range docs {
		bit := uint(doc%BlockLen/lanes) * w
		at, sh := uint(doc/BlockLen)*lanes*w+bit/32*lanes+uint(doc%lanes), bit&31
		next := at + (sh+w-1)/32*lanes
		x := uint64(rows[at]) | uint64(rows[next])<<32
		dst[i] = uint32(x>>(sh&31)) & mask
	}
}

// fetchFOR sets dst[i] to the value at position docs[i] of frame-of-reference blocks with at most
// 32 bits per value. A zero-width block may point past the end of words, so the index is clamped
// and the result masked.
func fetchFOR[T Integer](dst []T, docs []uint32, headers []forHeader, words []uint64) {
	const lanes = 2 * lanePairs
	rows := View[uint32](Bytes(words))
	last := uint(len(rows) - 1)
	dst = dst[:len(docs)]
	for i, doc := range docs {
		h := &headers[doc/BlockLen]
		w := uint(h.Width)
		bit := uint(doc%BlockLen/lanes) * w
		at, sh := uint(h.Offset)*lanes+bit/32*lanes+uint(doc%lanes), bit&31
		next := at + (sh+w+31)>>6*lanes
		x := uint64(rows[min(at, last)]) | uint64(rows[min(next, last)])<<32
		dst[i] = T(h.Base) + T(uint32(x>>(sh&31))&uint32(1<<w-1))
	}
}

// gather32 decodes the leading docs that are in block b, adds base, and returns their count. It
// requires 1 <= w <= 32.
func gather32[T uint32 | Integer](dst []T, docs []uint32, b uint32, src []uint64, w uint, base T) int {
	if isDense(docs, b) {
		s := getScratch()
		unpack32(&s.u32, src, w)
		n := pick(dst, docs, b, &s.u32, base)
		putScratch(s)
		return n
	}
	return fetch32(dst, docs, b, src, w, base)
}

// gatherInts is like gather32 but supports any bit width from 0 to 64.
func gatherInts[T Integer](dst []T, docs []uint32, b uint32, src []uint64, w uint, base T) int {
	switch {
	case w == 0:
		return fetchBase(dst, docs, b, base)
	case w <= 32:
		return gather32(dst, docs, b, src, w, base)
	case isDense(docs, b):
		s := getScratch()
		unpack64(&s.u64, src, w)
		n := pick(dst, docs, b, &s.u64, base)
		putScratch(s)
		return n
	}
	return fetch64(dst, docs, b, src, w, base)
}

// pick gathers values from a block that is already unpacked.
func pick[T uint32 | Integer, V uint32 | uint64](dst []T, docs []uint32, b uint32, vals *[BlockLen]V, base T) int {
	dst = dst[:len(docs)]
	for i, doc := range docs {
		if doc/BlockLen != b {
			return i
		}
		dst[i] = base + T(vals[doc%BlockLen])
	}
	return len(docs)
}

// fetchBase gathers from a block with a bit width of 0, in which every value equals base.
func fetchBase[T Integer](dst []T, docs []uint32, b uint32, base T) int {
	dst = dst[:len(docs)]
	for i, doc := range docs {
		if doc/BlockLen != b {
			return i
		}
		dst[i] = base
	}
	return len(docs)
}

// fetch32 extracts the values of the leading docs that are in block b without unpacking the whole
// block, and returns their count. It handles values that straddle two words without a branch, which
// would often be mispredicted.
func fetch32[T uint32 | Integer](dst []T, docs []uint32, b uint32, src []uint64, w uint, base T) int {
	const lanes = 2 * lanePairs
	rows := View[uint32](Bytes(src[:lanePairs*w]))
	mask := lowMask(w)
	dst = dst[:len(docs)]
	for i, doc := range docs {
		if doc/BlockLen != b {
			return i
		}
		lane, bit := uint(doc%lanes), uint(doc%BlockLen/lanes)*w
		at, sh := bit/32*lanes+lane, bit&31
		next := at + (sh+w-1)/32*lanes
		x := uint64(rows[at]) | uint64(rows[next])<<32
		dst[i] = base + T(uint32(x>>(sh&31))&mask)
	}
	return len(docs)
}

// fetch64 gathers from a block wider than 32 bits.
func fetch64[T Integer](dst []T, docs []uint32, b uint32, src []uint64, w uint, base T) int {
	dst = dst[:len(docs)]
	for i, doc := range docs {
		if doc/BlockLen != b {
			return i
		}
		dst[i] = base + T(get64(src, uint(doc%BlockLen), w))
	}
	return len(docs)
}
