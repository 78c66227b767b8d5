package agg

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
)

// maxUnionRatio limits the size of a set relative to one that is added to it without hashing. A union
// copies both sets, so adding many small sets would take quadratic time.
const maxUnionRatio = 16

// unite adds a valid set of n values to the unhashed set of group g, if both are sorted strings or dense
// integers. Otherwise it returns false.
func (a *distinct) unite(g uint32, n int, set []byte) bool {
	u, had := &a.unhashed, int(a.n[g])
	var union []byte
	switch own := u.sets[g]; {
	case a.strings && had <= maxUnionRatio*n:
		union, n = uniteStrings(own, set)
	case !a.strings && !isFloat(a.spec.Args[0]):
		union, n = a.uniteIntegers(wordSet{own, had}, wordSet{set, n})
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

// uniteIntegers returns the union of two sets as a bitmap, and its size. It returns nil if the bitmap
// would be sparse.
func (a *distinct) uniteIntegers(own, added wordSet) (union []byte, n int) {
	le, lo, hi := binary.LittleEndian, int64(math.MaxInt64), int64(math.MinInt64)
	for _, s := range [...]wordSet{own, added} {
		if least, blocks := s.bitmap(); blocks == nil {
			a.eachWord(s.data, s.n, func(w uint64) { lo, hi = min(lo, int64(w)), max(hi, int64(w)) })
		} else if last := least + int64(8*len(blocks)-1); last < least {
			return nil, 0 // the last block extends beyond the largest integer
		} else {
			lo, hi = min(lo, least), max(hi, last)
		}
	}
	size := (uint64(hi)-uint64(lo))/64 + 1
	if size > uint64(min(own.n+added.n, maxUnionRatio*added.n)) {
		return nil, 0
	}
	set := make(column.Bitmap, size+1) // a shifted block spills into the next
	for _, s := range [...]wordSet{own, added} {
		least, blocks := s.bitmap()
		if blocks == nil {
			a.eachWord(s.data, s.n, func(w uint64) { set.Set(int(w - uint64(lo))) })
		}
		for at := uint64(least - lo); len(blocks) > 0; at, blocks = at+64, blocks[8:] {
			set[at/64] |= le.Uint64(blocks) << (at % 64)
			set[at/64+1] |= le.Uint64(blocks) >> (64 - at%64)
		}
	}
	union = append(make([]byte, 0, 9+binary.MaxVarintLen64+8*size), distinctBitmap)
	union = binary.AppendUvarint(le.AppendUint64(union, uint64(lo)), size)
	for _, block := range set[:size] {
		union, n = le.AppendUint64(union, block), n+bits.OnesCount64(block)
	}
	return union, n
}
