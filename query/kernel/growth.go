package kernel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// AppendGrowth estimates the bytes allocated by appending more elements of the given size to a
// slice. The result is 0 if they fit. Otherwise it is the full size of the new array, because both
// arrays are live during the copy.
func AppendGrowth(length, capacity, more int, size int64) int64 {
	if length+more <= capacity {
		return 0
	}
	grown := capacity + capacity/4 + 192
	if capacity < 256 {
		grown = 2 * capacity
	}
	return size * int64(max(grown, length+more))
}

// VectorGrowth estimates the bytes allocated by appending rows of the current average length to v.
func VectorGrowth(v *column.Vector, rows int) int64 {
	n := AppendGrowth(len(v.Bools), cap(v.Bools), addedElements(len(v.Bools), rows), 1) +
		AppendGrowth(len(v.Int32s), cap(v.Int32s), addedElements(len(v.Int32s), rows), 4) +
		AppendGrowth(len(v.Float32s), cap(v.Float32s), addedElements(len(v.Float32s), rows), 4) +
		AppendGrowth(len(v.Offsets), cap(v.Offsets), addedElements(len(v.Offsets), rows), 4) +
		AppendGrowth(len(v.Int64s), cap(v.Int64s), addedElements(len(v.Int64s), rows), 8) +
		AppendGrowth(len(v.Float64s), cap(v.Float64s), addedElements(len(v.Float64s), rows), 8) +
		AppendGrowth(len(v.Decimals), cap(v.Decimals), addedElements(len(v.Decimals), rows), 24) +
		AppendGrowth(len(v.Intervals), cap(v.Intervals), addedElements(len(v.Intervals), rows), 16) +
		AppendGrowth(len(v.Data), cap(v.Data), perRow(len(v.Data), v.N, rows), 1)
	if v.Elems != nil {
		n += VectorGrowth(v.Elems, perRow(v.Elems.N, v.N, rows))
	}
	return n
}

// addedElements returns the number of elements that appending rows adds to one of a vector's arrays. An
// empty array (used == 0) is assumed to stay empty.
func addedElements(used, rows int) int {
	if used == 0 {
		return 0
	}
	return rows
}

// perRow estimates the size of the given number of new rows from the average of n existing rows,
// whose total size is have.
func perRow(have, n, rows int) int {
	if n == 0 {
		return 0
	}
	return (have/n + 1) * rows
}

// tableGrowth returns the bytes allocated by adding more keys to a hash table that has size slots
// of width bytes and a maximum load factor of 3/4.
func tableGrowth(keys, size, more int, width int64) int64 {
	grown := max(size, 16)
	for (keys+more)*4 >= grown*3 {
		grown *= 2
	}
	if grown == size {
		return 0
	}
	return int64(grown) * width
}

// Growth estimates the bytes allocated by adding keys of the current average length.
func (t *KeyTable) Growth(keys int) int64 {
	n := len(t.ends)
	return tableGrowth(n, len(t.slots), keys, 4) +
		AppendGrowth(n, cap(t.hashes), keys, 4) +
		AppendGrowth(n, cap(t.ends), keys, 8) +
		AppendGrowth(len(t.data), cap(t.data), perRow(len(t.data), n, keys), 1)
}

// Growth estimates the bytes allocated by adding the given number of pairs.
func (s *PairSet) Growth(pairs int) int64 {
	if s.blocks != nil {
		return tableGrowth(s.used, len(s.blocks), pairs, pairBlockBytes)
	}
	return tableGrowth(s.n, len(s.groups), pairs, pairBytes)
}

// IsVariable reports whether values differ in size.
func IsVariable(t schema.Type) bool {
	return t.Kind() == schema.KindBytes || t.Kind() == schema.KindList
}
