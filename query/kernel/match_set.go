package kernel

import "github.com/alluviumdb/alluvium/internal/column"

// MatchNumbers sets bit i of dst if set contains v[i]-least, and clears the other bits. The last
// bit of set must be clear, because out-of-range values are clamped to it.
func MatchNumbers[T int32 | int64](v []T, least int64, set, dst column.Bitmap) {
	last := uint64(len(set))*64 - 1
	clear(dst)
	for ; len(v) >= 64; v, dst = v[64:], dst[1:] {
		var w uint64
		for _, x := range v[:64:64] {
			at := min(uint64(int64(x))-uint64(least), last)
			w = w>>1 | set[at>>6]>>(at&63)<<63
		}
		dst[0] = w
	}
	for j, x := range v {
		at := min(uint64(int64(x))-uint64(least), last)
		dst[0] |= set[at>>6] >> (at & 63) & 1 << uint(j)
	}
}
