package kernel

import (
	"github.com/alluviumdb/alluvium/internal/column"
)

// SumCount holds a group's integer sum and count together, so that an update touches one cache
// line.
type SumCount struct{ Sum, Count int64 }

// FloatSumCount holds a group's floating-point sum and row count.
type FloatSumCount struct {
	Sum   float64
	Count int64
}

// These kernels sum a slice. SumInt32 cannot overflow for fewer than 2^32 values, and SumInt64
// never overflows.
var (
	SumInt32   = sumInt32
	SumInt64   = sumInt64
	SumFloat64 = sumFloat64
	// SumInt32Except adds the values whose bit in nulls is clear and counts them.
	SumInt32Except = sumInt32Except
	// SumInt64Except is like SumInt32Except, with an exact 128-bit sum.
	SumInt64Except = sumInt64Except
)

func sumInt32(v []int32) int64 {
	var a, b, c, d int64
	for ; len(v) >= 4; v = v[4:] {
		a += int64(v[0])
		b += int64(v[1])
		c += int64(v[2])
		d += int64(v[3])
	}
	for _, x := range v {
		a += int64(x)
	}
	return a + b + c + d
}

// sumInt64 sums the high and low 32 bits separately. Neither sum can overflow within 2^31 values.
func sumInt64(v []int64) column.Int128 {
	var total column.Int128
	for len(v) > 0 {
		n := min(len(v), 1<<30)
		var hi int64
		var lo uint64
		for _, x := range v[:n] {
			hi += x >> 32
			lo += uint64(uint32(x))
		}
		total = total.Add(column.Int128{Hi: hi >> 32, Lo: uint64(hi) << 32}).Add(column.Int128{Lo: lo})
		v = v[n:]
	}
	return total
}

func sumFloat64(v []float64) float64 {
	var a, b, c, d float64
	for ; len(v) >= 4; v = v[4:] {
		a += v[0]
		b += v[1]
		c += v[2]
		d += v[3]
	}
	for _, x := range v {
		a += x
	}
	return (a + b) + (c + d)
}

func sumInt32Except(v []int32, nulls column.Bitmap) (sum int64, n int) {
	for i, x := range v {
		keep := int64(1 - word(nulls, i>>6)>>(uint(i)&63)&1)
		sum += int64(x) & -keep
		n += int(keep)
	}
	return sum, n
}

func sumInt64Except(v []int64, nulls column.Bitmap) (sum column.Int128, n int) {
	for i, x := range v {
		keep := int64(1 - word(nulls, i>>6)>>(uint(i)&63)&1)
		sum = sum.AddInt64(x & -keep)
		n += int(keep)
	}
	return sum, n
}

// CountGroups increments n[g] for each group number g in groups.
func CountGroups(n []int64, groups []uint32) {
	for _, g := range groups {
		n[g]++
	}
}

// SumGroupsInt32 adds vals[i] to group groups[i]. The caller must ensure that no sum overflows.
// Interleaving several accumulators per group is no faster, even for few groups.
func SumGroupsInt32(st []SumCount, groups []uint32, vals []int32) {
	groups = groups[:len(vals)]
	for i, v := range vals {
		s := &st[groups[i]]
		s.Sum += int64(v)
		s.Count++
	}
}

// AddGroupsInt64 is SumGroupsInt64 without overflow checks.
func AddGroupsInt64(st []SumCount, groups []uint32, vals []int64) {
	groups = groups[:len(vals)]
	for i, v := range vals {
		s := &st[groups[i]]
		s.Sum += v
		s.Count++
	}
}

// SumGroupsInt64 adds vals[i] to group groups[i] and returns the number of rows
// done; it stops before a row that would overflow its sum.
func SumGroupsInt64(st []SumCount, groups []uint32, vals []int64) int {
	groups = groups[:len(vals)]
	for i, v := range vals {
		s := &st[groups[i]]
		t := s.Sum + v
		if (t^s.Sum)&(t^v) < 0 {
			return i
		}
		s.Sum = t
		s.Count++
	}
	return len(vals)
}

// SumGroupsFloat64 adds vals[i] to group groups[i].
func SumGroupsFloat64(st []FloatSumCount, groups []uint32, vals []float64) {
	groups = groups[:len(vals)]
	for i, v := range vals {
		s := &st[groups[i]]
		s.Sum += v
		s.Count++
	}
}

// MinMaxInt32 and MinMaxInt64 return the extremes of a non-empty slice.
var (
	MinMaxInt32 = minMax[int32]
	MinMaxInt64 = minMax[int64]
)

func minMax[T int32 | int64](v []T) (lo, hi T) {
	lo, hi = v[0], v[0]
	for _, x := range v[1:] {
		lo = min(lo, x)
		hi = max(hi, x)
	}
	return lo, hi
}

// Magnitude returns an upper bound on the absolute values, within about a factor of two.
var Magnitude = magnitude

// magnitude is the scalar implementation of Magnitude. It ORs the values together, using -x-1 for
// negative x, which is cheaper than finding the maximum.
func magnitude(v []int64) uint64 {
	var a, b uint64
	for ; len(v) >= 2; v = v[2:] {
		a |= uint64(v[0] ^ v[0]>>63)
		b |= uint64(v[1] ^ v[1]>>63)
	}
	for _, x := range v {
		a |= uint64(x ^ x>>63)
	}
	return (a | b) + 1
}

// CountRows adds one to rows[g] for each group g.
func CountRows(rows []uint32, groups []uint32) {
	for _, g := range groups {
		rows[g]++
	}
}
