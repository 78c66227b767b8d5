package hnsw

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// nextWords is the number of words of a filter whose documents are listed at a time.
const nextWords = 256

// among says which documents may be found.
type among struct {
	docs uint32        // only those below
	bits column.Bitmap // nil for all of them
}

func (a *among) has(doc uint32) bool { return doc < a.docs && (a.bits == nil || a.bits.Get(int(doc))) }

// first returns the first of a document and its later twins that may be found, or none.
func (a *among) first(g *Graph, doc uint32) uint32 {
	for doc != none && !a.has(doc) {
		doc = g.row(doc)[rowTwin]
	}
	return doc
}

func (a *among) count() int {
	if a.bits == nil {
		return int(a.docs)
	}
	n := a.bits[:a.docs>>6].Count()
	for doc := a.docs &^ 63; doc < a.docs; doc++ {
		if a.has(doc) {
			n++
		}
	}
	return n
}

// next appends the documents of some words, in no order, beginning at a multiple of 64, and returns where to go on.
//
// Whether a word of a sparse filter has a bit cannot be predicted. So nothing branches on that: each pass takes one
// bit of every word that has any, and keeps those that have more.
func (a *among) next(from uint32, dst []uint32) ([]uint32, uint32) {
	to := uint32(min(uint64(from)+64*nextWords, uint64(a.docs)))
	whole := from
	if a.bits != nil {
		whole = to &^ 63
	}
	for doc := whole; doc < to; doc++ {
		if a.has(doc) {
			dst = append(dst, doc)
		}
	}
	if whole == from {
		return dst, to
	}
	var words [nextWords]uint64
	var firsts [nextWords]uint32
	n := 0
	for i, word := range a.bits[from>>6 : whole>>6] {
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

// anyBit is 1 for a word with a bit, else 0.
func anyBit(word uint64) int { return int((word | -word) >> 63) }

// lowest is bits.TrailingZeros64 of a word with a bit, whose instruction is slow on AMD's processors.
func lowest(word uint64) uint32 {
	return uint32(math.Float64bits(float64(int64(word&-word)))>>52&0x7ff - 1023)
}
