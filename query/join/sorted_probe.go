package join

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// FirstOfSorted computes the same result as First for the sorted, distinct values of a large
// dictionary. It searches vals for each build row instead of probing with each value. It returns
// false if that is unsupported or not faster.
func (t *Table) FirstOfSorted(vals *column.Vector, dst []uint32) bool {
	if t.words == nil || len(t.cols) != 1 || vals.Const || t.cols[0].Const || 8*t.rows.N > vals.N {
		return false
	}
	switch vals.Kind() {
	case schema.KindInt32:
		return searchSorted(t, vals.Int32s[:vals.N], dst)
	case schema.KindInt64:
		return searchSorted(t, vals.Int64s[:vals.N], dst)
	}
	return false
}

func searchSorted[V int32 | int64](t *Table, vals []V, dst []uint32) bool {
	switch k := t.cols[0]; k.Kind() {
	case schema.KindInt32:
		return placeRows(t, vals, k.Int32s[:t.rows.N], dst)
	case schema.KindInt64:
		return placeRows(t, vals, k.Int64s[:t.rows.N], dst)
	}
	return false
}

// placeRows binary-searches vals for each key. The index of k is between k-least-gaps and k-least,
// where gaps counts the integers missing from the range, so dense dictionaries need few steps.
func placeRows[V, K int32 | int64](t *Table, vals []V, keys []K, dst []uint32) bool {
	least, most := int64(vals[0]), int64(vals[len(vals)-1])
	gaps := uint64(most) - uint64(least) - uint64(len(vals)-1)
	if len(keys)*(4+2*bits.Len64(gaps)) > len(vals) {
		return false
	}
	for i := range dst {
		dst[i] = None
	}
	nulls := t.cols[0].Nulls
	for i := len(keys) - 1; i >= 0; i-- { // backward, so that a key's first row wins
		k := int64(keys[i])
		if k < least || k > most || nulls.Get(i) {
			continue
		}
		far := uint64(k) - uint64(least)
		from, to := int(far-min(far, gaps)), int(min(far, uint64(len(vals)-1)))
		if at, ok := slices.BinarySearch(vals[from:to+1], V(k)); ok {
			dst[from+at] = uint32(i)
		}
	}
	return true
}
