package segment

import "github.com/alluviumdb/alluvium/internal/column"

// A NULL row has the dictionary ID 0. Readers of strings must not decode that ID, because the first value of the
// dictionary can be long, and every estimate of memory counts a NULL as empty. They decode between SkipNulls and
// RestoreNulls instead.

// SkipNulls removes the IDs of NULLs from ids, in place. ids[0] belongs to the given row of nulls.
func SkipNulls(ids []uint32, nulls column.Bitmap, row int) []uint32 {
	if len(nulls) == 0 {
		return ids
	}
	kept := ids[:0]
	for i, id := range ids {
		if !nulls.Get(row + i) {
			kept = append(kept, id)
		}
	}
	return kept
}

// RestoreNulls inserts an empty string for each row that SkipNulls has removed, so that dst has n rows.
// dst.Nulls must mark these rows.
func RestoreNulls(dst *column.Vector, n int) {
	decoded := dst.N
	dst.Grow(n-decoded, 0)
	dst.Offsets, dst.N = dst.Offsets[:n+1], n
	for row := n - 1; row >= decoded; row-- {
		if dst.Offsets[row+1] = dst.Offsets[decoded]; !dst.Nulls.Get(row) {
			decoded--
		}
	}
}
