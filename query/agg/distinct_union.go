package agg

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// maxUnionRatio limits the size of a set relative to one that is added to it without hashing. A union
// copies both sets, so adding many small sets would take quadratic time.
const maxUnionRatio = 16

// maxBlocksPerValue limits the bitmap of a union to about the size of a hash table of its values. A state
// needs denser values to become a bitmap, but the more servers share a group, the sparser their sets are.
const maxBlocksPerValue = 4

// unite adds a valid set of n values to the unhashed set of group g, if both are sorted, or integers
// in a narrow range. Otherwise it returns false.
func (a *distinct) unite(g uint32, n int, set []byte) bool {
	u, had := &a.unhashed, int(a.n[g])
	var union []byte
	switch own := u.sets[g]; {
	case a.strings && had <= maxUnionRatio*n:
		union, n = uniteStrings(own, set)
	case !a.strings && !isFloat(a.spec.Args[0]):
		x, y := wordSet{own, had}, wordSet{set, n}
		if union, n = a.uniteIntegers(x, y); union == nil && had <= maxUnionRatio*y.n {
			union, n = uniteLists(x, y, a.wordWidth())
		}
	}
	if union == nil {
		return false
	}
	u.values, u.bytes = u.values+n-had, u.bytes+int64(cap(union)-cap(u.sets[g]))
	u.sets[g], a.n[g] = union, uint32(n)
	return true
}

// wordSet is a valid word set of n values, starting at its form.
type wordSet struct {
	data []byte
	n    int
}

// bitmap returns the parts of a set of form 1. blocks is nil for the other form.
func (s wordSet) bitmap() (least int64, blocks []byte) {
	if s.data[0] != distinctBitmap {
		return 0, nil
	}
	_, size := binary.Uvarint(s.data[9:])
	return int64(binary.LittleEndian.Uint64(s.data[1:])), s.data[9+size:]
}

// uniteIntegers returns the union of two sets as a bitmap, and its number of values. If the first set is a bitmap whose
// range covers the second, it is updated in place. The result is nil if the bitmap would be too sparse.
func (a *distinct) uniteIntegers(own, added wordSet) (union []byte, n int) {
	lo, hi := a.bounds(added)
	ownLo, ownHi := a.bounds(own)
	if own.data[0] == distinctBitmap && ownLo <= lo && hi <= ownHi {
		return own.data, own.n + a.setBits(own, added)
	}
	lo, hi = min(lo, ownLo), max(hi, ownHi)
	// Round the range outwards, so that the sets of the other servers are likely to fit.
	mask := int64(1)<<bits.Len64((uint64(hi)-uint64(lo))/32) - 1
	lo, hi = lo&^mask, hi|mask
	size := (uint64(hi)-uint64(lo))/64 + 1
	if size > uint64(min(maxBlocksPerValue*(own.n+added.n), maxUnionRatio*added.n)) {
		return nil, 0
	}
	union = append(make([]byte, 0, 9+binary.MaxVarintLen64+8*size), distinctBitmap)
	union = binary.AppendUvarint(binary.LittleEndian.AppendUint64(union, uint64(lo)), size)
	grown := wordSet{data: union[:len(union)+8*int(size)]}
	return grown.data, a.setBits(grown, own) + a.setBits(grown, added)
}

// uniteLists merges two lists of integers of width bytes, and returns the union and its number of values. It
// returns nil unless both are sorted.
func uniteLists(x, y wordSet, width int) (union []byte, n int) {
	if x.data[0] != distinctWords || y.data[0] != distinctWords || width < 4 { // booleans are not worth merging
		return nil, 0
	}
	first := func(list []byte) int64 {
		if width == 4 {
			return int64(int32(binary.LittleEndian.Uint32(list)))
		}
		return int64(binary.LittleEndian.Uint64(list))
	}
	// Each value is written as 8 bytes, and the next one overwrites the excess.
	union = make([]byte, 1+(x.n+y.n)*width+4)
	union[0] = distinctWords
	for a, b, last := x.data[1:], y.data[1:], int64(0); len(a) > 0 || len(b) > 0; {
		if len(a) == 0 || len(b) > 0 && first(b) < first(a) {
			a, b = b, a
		}
		least := first(a)
		if a = a[width:]; n > 0 && least < last {
			return nil, 0
		}
		if n == 0 || least > last {
			binary.LittleEndian.PutUint64(union[1+n*width:], uint64(least))
			last, n = least, n+1
		}
	}
	return union[:1+n*width], n
}

// bounds returns the range of a list of integers, or the range that a bitmap covers.
func (a *distinct) bounds(s wordSet) (lo, hi int64) {
	if least, blocks := s.bitmap(); blocks != nil {
		if hi = least + int64(8*len(blocks)-1); hi < least {
			hi = math.MaxInt64 // the last block extends beyond the largest integer
		}
		return least, hi
	}
	lo, hi = math.MaxInt64, math.MinInt64
	a.eachWord(s.data, s.n, func(w uint64) { lo, hi = min(lo, int64(w)), max(hi, int64(w)) })
	return lo, hi
}

// setBits adds the values of src to the bitmap dst, which must cover them. It returns how many were new.
func (a *distinct) setBits(dst, src wordSet) (n int) {
	le := binary.LittleEndian
	lo, set := dst.bitmap()
	or := func(block, mask uint64) {
		if mask != 0 { // otherwise the block may be outside dst
			had := le.Uint64(set[8*block:])
			le.PutUint64(set[8*block:], had|mask)
			n += bits.OnesCount64(mask &^ had)
		}
	}
	least, blocks := src.bitmap()
	if blocks == nil {
		a.eachWord(src.data, src.n, func(w uint64) { or((w-uint64(lo))/64, 1<<((w-uint64(lo))%64)) })
	}
	for at := uint64(least - lo); len(blocks) > 0; at, blocks = at+64, blocks[8:] {
		or(at/64, le.Uint64(blocks)<<(at%64))
		or(at/64+1, le.Uint64(blocks)>>(64-at%64))
	}
	return n
}
