package build

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// denseBitsPerRow limits the range of a denseSet, which then takes less memory than the ids.
const denseBitsPerRow = 16

// denseSet holds the distinct integers of a column with a narrow range, such as keys and dates. The
// rank of a value in the set is its dictionary id, so the dictionary needs neither hashing nor sorting.
type denseSet struct {
	least int64
	bits  column.Bitmap // bit i stands for least+i
}

// denseSetOf returns the set of the plain values of d, or nil unless they are integers in a narrow
// range.
func denseSetOf(d *data) *denseSet {
	switch d.typ.Kind() {
	case schema.KindInt32:
		return newDenseSet(d.values.Int32s[:d.n], d.nullBits())
	case schema.KindInt64:
		return newDenseSet(d.values.Int64s[:d.n], d.nullBits())
	}
	return nil
}

func newDenseSet[T int32 | int64](v []T, nulls column.Bitmap) *denseSet {
	lo, hi := numberExtremes(v, nulls)
	if lo < 0 || uint64(v[hi])-uint64(v[lo]) >= uint64(denseBitsPerRow*len(v)) {
		return nil
	}
	s := &denseSet{least: int64(v[lo]), bits: column.NewBitmap(int(int64(v[hi])-int64(v[lo])) + 1)}
	for i, x := range v {
		if !nulls.Get(i) {
			s.bits.Set(int(int64(x) - s.least))
		}
	}
	return s
}

// encode replaces the values of d with a sorted dictionary and ids, if s has at most limit values.
func (s *denseSet) encode(d *data, limit int) bool {
	dict := &column.Vector{Type: d.typ, N: s.bits.Count()}
	switch {
	case dict.N > limit:
		return false
	case d.typ.Kind() == schema.KindInt32:
		dict.Int32s, d.ids = rankIn(s, dict.N, d.values.Int32s[:d.n], d.nullBits())
	default:
		dict.Int64s, d.ids = rankIn(s, dict.N, d.values.Int64s[:d.n], d.nullBits())
	}
	d.dict, d.sortedDict, d.values = dict, dict, nil
	return true
}

// rankIn returns the count members of s in ascending order, and the rank of each value of v, 0 for NULL.
func rankIn[T int32 | int64](s *denseSet, count int, v []T, nulls column.Bitmap) (members []T, ranks []uint32) {
	members, ranks = make([]T, 0, count), resource.Make[uint32](len(v))
	before := make([]uint32, len(s.bits)) // the number of members in earlier words
	for i, word := range s.bits {
		before[i] = uint32(len(members))
		for ; word != 0; word &= word - 1 {
			members = append(members, T(s.least+int64(64*i+bits.TrailingZeros64(word))))
		}
	}
	for i, x := range v {
		if at := uint64(int64(x) - s.least); !nulls.Get(i) {
			ranks[i] = before[at/64] + uint32(bits.OnesCount64(s.bits[at/64]&(1<<(at%64)-1)))
		}
	}
	return members, ranks
}
