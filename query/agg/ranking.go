package agg

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// ranking gives access to a group's values by rank. The values are either sorted in words, or held
// in unsorted, in which case a rank is found with a selection algorithm such as quickselect.
type ranking struct {
	group    int
	value    func(word uint64) column.Value
	words    []uint64
	counts   []int64 // frequency of each word; nil if words lists duplicates individually
	N        int64   // number of values, including duplicates
	unsorted [][]uint64
	desc     bool // if true, rank 0 is the largest value in unsorted instead of the smallest
	// lookup, if set, returns the value of a rank, and replaces all other fields except group and N.
	lookup func(rank int64) column.Value
}

// reversed returns the ranking in descending order.
func (r ranking) reversed() ranking {
	if r.unsorted != nil {
		r.desc = !r.desc
		return r
	}
	r.words, r.counts = slices.Clone(r.words), slices.Clone(r.counts)
	slices.Reverse(r.words)
	slices.Reverse(r.counts)
	return r
}

// At returns the value with the given zero-based rank.
func (r ranking) At(row int64) column.Value {
	if r.lookup != nil {
		return r.lookup(row)
	}
	if r.unsorted != nil {
		if r.desc {
			row = r.N - 1 - row
		}
		return r.value(selectWord(r.unsorted, int(row)))
	}
	if r.counts == nil {
		return r.value(r.words[min(row, r.N-1)])
	}
	for i, c := range r.counts {
		if row < c {
			return r.value(r.words[i])
		}
		row -= c
	}
	return r.value(r.words[len(r.words)-1])
}

// Mode returns the most frequent value. The lowest rank wins a tie.
func (r ranking) Mode() column.Value {
	best := 0
	for i, c := range r.counts {
		if c > r.counts[best] {
			best = i
		}
	}
	return r.value(r.words[best])
}

// Number returns At(row) as a float64.
func (r ranking) Number(row int64) float64 { return numberOf(r.At(row)) }

// Around returns the values at ranks lo and hi. hi must be lo or lo+1.
func (r ranking) Around(lo, hi int64) (column.Value, column.Value) {
	switch {
	case lo == hi:
		x := r.At(lo)
		return x, x
	case r.unsorted == nil:
		return r.At(lo), r.At(hi)
	case r.desc:
		r.desc = false
		y, x := r.Around(r.N-1-hi, r.N-1-lo)
		return x, y
	}
	x := selectWord(r.unsorted, int(lo))
	y := kernel.NextUint64(r.unsorted, x, int(hi))
	return r.value(x), r.value(y)
}

func numberOf(v column.Value) float64 {
	if v.Type.IsInteger() {
		return float64(v.I)
	}
	return v.F
}

// maxQuickselect is the number of words up to which quickselect beats radix selection.
const maxQuickselect = 1024

// selectWord returns the k-th smallest word in parts, which it may reorder.
func selectWord(parts [][]uint64, k int) uint64 {
	if len(parts) != 1 || len(parts[0]) > maxQuickselect {
		return kernel.SelectUint64(parts, k)
	}
	// Run quickselect with a linear work budget. If duplicates or bad pivots exhaust the budget,
	// fall back to sorting the remaining words.
	v := parts[0]
	for budget := 5 * len(v); len(v) > 4 && budget > 0; budget -= len(v) {
		a, b, c := v[0], v[len(v)/2], v[len(v)-1]
		pivot, less := max(min(a, b), min(max(a, b), c)), 0
		for i, w := range v { // branchless Lomuto partition
			v[i], v[less] = v[less], w
			_, borrow := bits.Sub64(w, pivot, 0)
			less += int(borrow)
		}
		if k < less {
			v = v[:less]
		} else {
			v, k = v[less:], k-less
		}
	}
	slices.Sort(v)
	return v[k]
}
