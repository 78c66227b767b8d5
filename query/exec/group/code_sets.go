package group

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// codeSets holds a set of codes for each group. It is for inputs that are too large for a hash table of
// (group, code) pairs to stay in the CPU cache, and too sparse for one bitmap of all pairs.
//
// A set starts as a list, to which codes are appended without a lookup. The list loses its duplicates whenever it
// is full, and becomes a bitmap once that is smaller. Sets are read in the order of their codes. With a sorted
// dictionary, the server that receives the values can therefore unite them without hashing.
type codeSets struct {
	// sets has a list or a bitmap for each group.
	//
	// INVARIANT: a set is a bitmap exactly if its length is bitmapWords. The capacity of a list is smaller.
	sets        [][]uint32
	bitmapWords int
	n           int   // codes in all sets, including the duplicates that lists still have
	bitmaps     int   // the number of sets that are bitmaps
	listBytes   int64 // the capacity of the other sets
	// seen has a bit for each code, and seenWords one for each word of seen. Both are clear between calls of compact.
	seen, seenWords column.Bitmap
}

const (
	firstListCodes = 4
	// minCompactedCodes is the length from which a full list is searched for duplicates before it grows.
	minCompactedCodes = 16
	sliceHeaderBytes  = 24
)

// newCodeSets returns empty sets for the codes below size.
func newCodeSets(size int) *codeSets {
	return &codeSets{bitmapWords: (size + 31) / 32, seen: column.NewBitmap(size), seenWords: column.NewBitmap(column.Words(size))}
}

func (s *codeSets) bytes() int64 {
	return s.listBytes + 4*int64(s.bitmaps*s.bitmapWords) + int64(cap(s.sets))*sliceHeaderBytes + int64(len(s.seen)+len(s.seenWords))*8
}

// growth bounds how much bytes grows if the given number of codes is added. Every list may have to double.
func (s *codeSets) growth(codes int) int64 { return s.listBytes + int64(codes)*4*firstListCodes }

// grow ensures that the groups below n have a set.
func (s *codeSets) grow(n int) { s.sets = accum.Extend(s.sets, n) }

func (s *codeSets) add(g, code uint32) {
	set := &s.sets[g]
	if len(*set) == cap(*set) && len(*set) != s.bitmapWords {
		s.makeRoom(set)
	}
	if len(*set) == s.bitmapWords {
		s.setBit(*set, code)
		return
	}
	*set = append(*set, code)
	s.n++
}

func (s *codeSets) setBit(bitmap []uint32, code uint32) {
	word := &bitmap[code>>5]
	s.n += int(^*word >> (code & 31) & 1)
	*word |= 1 << (code & 31)
}

// makeRoom lets a full list take another code. It leaves a quarter of the list free, so that each
// code is compacted only a few times.
func (s *codeSets) makeRoom(set *[]uint32) {
	had := cap(*set)
	if had >= minCompactedCodes {
		if s.compact(set); len(*set) <= had/4*3 {
			return
		}
	}
	if size := max(2*had, firstListCodes); size < s.bitmapWords {
		*set, s.listBytes = append(make([]uint32, 0, size), *set...), s.listBytes+4*int64(size-had)
	} else {
		s.replaceList(set, make([]uint32, s.bitmapWords))
	}
}

// replaceList adds the codes of a list to bitmap, which becomes the set.
func (s *codeSets) replaceList(set *[]uint32, bitmap []uint32) {
	for _, code := range *set {
		s.setBit(bitmap, code)
	}
	s.n, s.listBytes, s.bitmaps = s.n-len(*set), s.listBytes-4*int64(cap(*set)), s.bitmaps+1
	*set = bitmap
}

// compact sorts a list and removes its duplicates.
func (s *codeSets) compact(set *[]uint32) {
	list := *set
	if isAscending(list) {
		return
	}
	s.n -= len(list)
	if 8*len(list) < len(s.seenWords) { // reading seenWords would take longer than comparing the codes
		slices.Sort(list)
		list = slices.Compact(list)
	} else {
		list = s.sortByBitmap(list)
	}
	*set, s.n = list, s.n+len(list)
}

// isAscending reports whether a list is sorted and has no duplicates.
func isAscending(list []uint32) bool {
	for i := len(list) - 1; i > 0; i-- {
		if list[i-1] >= list[i] {
			return false
		}
	}
	return true
}

// sortByBitmap overwrites list with its distinct codes, in ascending order.
func (s *codeSets) sortByBitmap(list []uint32) []uint32 {
	for _, code := range list {
		s.seen[code>>6] |= 1 << (code & 63)
		s.seenWords[code>>12] |= 1 << (code >> 6 & 63)
	}
	list = list[:0]
	for i, words := range s.seenWords {
		for s.seenWords[i] = 0; words != 0; words &= words - 1 {
			at := i<<6 + bits.TrailingZeros64(words)
			for word := s.seen[at]; word != 0; word &= word - 1 {
				list = append(list, uint32(at<<6+bits.TrailingZeros64(word)))
			}
			s.seen[at] = 0
		}
	}
	return list
}

// absorb moves the codes of o to s. groups maps the groups of o to those of s.
func (s *codeSets) absorb(o *codeSets, groups []uint32) {
	for from, set := range o.sets[:min(len(o.sets), len(groups))] {
		g := groups[from]
		switch own := s.sets[g]; {
		case len(set) != s.bitmapWords:
			for _, code := range set {
				s.add(g, code)
			}
		case len(own) == s.bitmapWords:
			for i, word := range set {
				s.n += bits.OnesCount32(word &^ own[i])
				own[i] |= word
			}
		default:
			s.n += countBits(set)
			s.replaceList(&s.sets[g], set)
		}
	}
}

// each calls f for the distinct codes of one group after another, in ascending order.
func (s *codeSets) each(f func(g, code uint32)) {
	for g := range s.sets {
		s.eachOf(g, f)
	}
}

// eachOf is each for group g only.
func (s *codeSets) eachOf(g int, f func(g, code uint32)) {
	if set := s.sets[g]; len(set) == s.bitmapWords {
		for i, word := range set {
			for ; word != 0; word &= word - 1 {
				f(uint32(g), uint32(i<<5+bits.TrailingZeros32(word)))
			}
		}
		return
	}
	s.compact(&s.sets[g])
	for _, code := range s.sets[g] {
		f(uint32(g), code)
	}
}

// count returns the number of distinct codes of group g.
func (s *codeSets) count(g int) int {
	if len(s.sets[g]) == s.bitmapWords {
		return countBits(s.sets[g])
	}
	s.compact(&s.sets[g])
	return len(s.sets[g])
}

func countBits(bitmap []uint32) (n int) {
	for _, word := range bitmap {
		n += bits.OnesCount32(word)
	}
	return n
}
