package kernel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A RowTable of one integer column replaces its hash table by an array, indexed by the key, while the
// keys are dense and not NULL. A scan learns that from segment metadata. Operators that merge the rows
// of several servers have to find it out from the rows.

const (
	// directSpread is the largest number of array elements per row. The array is then no larger than a
	// hash table that has just grown.
	directSpread = 6
	// An array of up to smallDirectSize elements may be sparser, because a shuffle leaves each of n servers only one
	// key in n. Partial groups tend to arrive in the order of their keys, so the array is read sequentially.
	smallDirectSpread, smallDirectSize = 24, 1 << 21
	// minDirectRows is the number of rows at which a table first considers an array.
	minDirectRows = 256
)

// maxDirectSize returns the number of elements that the array of a table with the given number of rows may have.
func maxDirectSize(rows int) int {
	return max(rows*directSpread, min(rows*smallDirectSpread, smallDirectSize))
}

// considersDirect reports whether adding the given number of rows may allocate an array, or abandon it.
func (t *RowTable) considersDirect(rows int) bool {
	return t.direct != nil ||
		len(t.kinds) == 1 && (t.kinds[0] == schema.KindInt32 || t.kinds[0] == schema.KindInt64) && t.n+rows >= max(t.nextDirect, minDirectRows)
}

// chooseIndex prepares the table for inserting the n > 0 rows of v. Afterwards, either t.direct covers
// all of them, or it is nil and the hash table is complete.
func (t *RowTable) chooseIndex(v *column.Vector, n int) {
	keys := t.keys[0]
	if !v.HasNulls() && !keys.HasNulls() && t.cover(intRange(v, n), n) {
		return
	}
	t.nextDirect = 2 * (t.n + n)
	if t.direct == nil {
		return
	}
	t.direct, t.slots = nil, make([]uint64, t.slotsFor(t.n))
	var buf [rowChunk]uint64
	for from := 0; from < t.n; from += rowChunk {
		tags := buf[:min(rowChunk, t.n-from)]
		tagRows(tags, t.keys, from)
		t.prefetch(tags)
		for i, tag := range tags {
			t.place(tag | uint64(from+i+1))
		}
	}
}

// cover makes t.direct cover n more rows with keys in r. It returns false if the keys are too sparse.
func (t *RowTable) cover(r keyRange, n int) bool {
	if r.lo >= t.base && uint64(r.hi)-uint64(t.base) < uint64(len(t.direct)) {
		return true
	}
	if t.n > 0 {
		old := intRange(t.keys[0], t.n)
		r = keyRange{min(r.lo, old.lo), max(r.hi, old.hi)}
	}
	// Filling the array takes time proportional to the table, so leave room at both ends.
	span := uint64(r.hi) - uint64(r.lo)
	slack := span / 8
	if span >= uint64(maxDirectSize(t.n+n))*4/5 || r.lo-int64(slack) > r.lo {
		return false
	}
	t.direct, t.base, t.slots = make([]uint32, span+1+2*slack), r.lo-int64(slack), nil
	if keys := t.keys[0]; t.kinds[0] == schema.KindInt32 {
		fillDirect(t.direct, t.base, keys.Int32s)
	} else {
		fillDirect(t.direct, t.base, keys.Int64s)
	}
	return true
}

func fillDirect[T int32 | int64](direct []uint32, base int64, keys []T) {
	for id, x := range keys {
		direct[int64(x)-base] = uint32(id + 1)
	}
}

type keyRange struct{ lo, hi int64 }

func intRange(v *column.Vector, n int) (r keyRange) {
	if v.Const {
		n = 1
	}
	if v.Kind() == schema.KindInt64 {
		r.lo, r.hi = MinMaxInt64(v.Int64s[:n])
		return r
	}
	lo, hi := MinMaxInt32(v.Int32s[:n])
	return keyRange{int64(lo), int64(hi)}
}

// numberDirect is RowTable.number for a table that has an array. keys is the slice of t.keys[0].
func numberDirect[T int32 | int64](t *RowTable, keys *[]T, vals []T, nulls column.Bitmap, ids []uint32, insert bool) {
	direct, base := t.direct, uint64(t.base)
	if !insert {
		for i := range ids {
			if ids[i] = NoRow; !nulls.Get(i) && uint64(vals[i])-base < uint64(len(direct)) {
				ids[i] = direct[uint64(vals[i])-base] - 1
			}
		}
		return
	}
	for i, x := range vals[:len(ids)] {
		id := &direct[uint64(x)-base]
		if *id == 0 {
			*keys = append(*keys, x)
			*id = uint32(len(*keys))
		}
		ids[i] = *id - 1
	}
	t.n = len(*keys)
	t.keys[0].N = t.n
}
