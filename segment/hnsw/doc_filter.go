package hnsw

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// nextWords is the number of bitmap words that docFilter.next decodes per call.
const nextWords = 256

// docFilter selects the documents that a search may return.
type docFilter struct {
	docs uint32        // only document IDs below docs pass the filter
	bits column.Bitmap // nil selects all
}

func (f *docFilter) has(doc uint32) bool {
	return doc < f.docs && (f.bits == nil || f.bits.Get(int(doc)))
}

// first returns the first document that passes the filter in the chain of documents with the same
// vector as doc. If no document passes, it returns the constant none.
func (f *docFilter) first(g *Graph, doc uint32) uint32 {
	for doc != none && !f.has(doc) {
		doc = g.row(doc)[rowDuplicate]
	}
	return doc
}

func (f *docFilter) count() int {
	if f.bits == nil {
		return int(f.docs)
	}
	n := f.bits[:f.docs>>6].Count()
	for doc := f.docs &^ 63; doc < f.docs; doc++ {
		if f.has(doc) {
			n++
		}
	}
	return n
}

// next appends the next chunk of matching documents, unordered, and returns the position to resume
// at. from must be a multiple of 64.
//
// Branches on the words of a sparse filter are unpredictable, so the loop is branch-free: each pass
// extracts one bit from every nonzero word and keeps the words that remain nonzero.
func (f *docFilter) next(from uint32, dst []uint32) ([]uint32, uint32) {
	to := uint32(min(uint64(from)+64*nextWords, uint64(f.docs)))
	whole := from
	if f.bits != nil {
		whole = to &^ 63
	}
	for doc := whole; doc < to; doc++ {
		if f.has(doc) {
			dst = append(dst, doc)
		}
	}
	if whole == from {
		return dst, to
	}
	var words [nextWords]uint64
	var firsts [nextWords]uint32
	n := 0
	for i, word := range f.bits[from>>6 : whole>>6] {
		words[uint8(n)], firsts[uint8(n)] = word, from+uint32(i)<<6
		n += anyBit(word)
	}
	for n > 0 {
		dst = slices.Grow(dst, n)[:len(dst)+n]
		out := dst[len(dst)-n:]
		n = 0
		for i := range out {
			word, first := words[uint8(i)], firsts[uint8(i)]
			out[i] = first + lowest(word)
			word &= word - 1
			words[uint8(n)], firsts[uint8(n)] = word, first
			n += anyBit(word)
		}
	}
	return dst, to
}

// anyBit returns 1 if word is nonzero, and otherwise 0.
func anyBit(word uint64) int { return int((word | -word) >> 63) }

// lowest computes bits.TrailingZeros64 of a nonzero word, avoiding an instruction that is slow on
// AMD CPUs.
func lowest(word uint64) uint32 {
	return uint32(math.Float64bits(float64(int64(word&-word)))>>52&0x7ff - 1023)
}
