package agg

import (
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Growth implements Grower.
func (a *distinct) Growth(groups, rows int) int64 {
	// Any unhashed set may be hashed, or double in size.
	rows += a.unhashed.values
	n := accum.ExtendGrowth(cap(a.n), groups, 4) + accum.ExtendGrowth(cap(a.unhashed.sets), groups, 24) + a.pairs.Growth(rows) + 2*a.unhashed.decodedBytes()
	if a.intern != nil {
		n += a.intern.Growth(rows)
	}
	for _, v := range a.vals {
		n += kernel.VectorGrowth(v, rows)
	}
	return n
}

// Entries implements Grower.
func (a *distinct) Entries() int { return a.pairs.Len() + a.unhashed.values }

// Growth implements Grower.
func (a *arrayAgg) Growth(groups, rows int) int64 {
	return 2*accum.ExtendGrowth(cap(a.first), groups, 4) + kernel.VectorGrowth(a.vals, rows) +
		kernel.AppendGrowth(len(a.next), cap(a.next), rows, 4)
}

// Entries implements Grower.
func (a *arrayAgg) Entries() int { return a.vals.N }

// Growth implements Grower.
func (a *anyValue) Growth(groups, rows int) int64 {
	return accum.ExtendGrowth(cap(a.at), groups, 4) + kernel.VectorGrowth(a.vals, min(rows, len(a.at)))
}

// Entries implements Grower.
func (a *anyValue) Entries() int { return a.vals.N }

// Growth implements Grower.
func (a *stringAgg) Growth(groups, rows int) int64 {
	n := accum.ExtendGrowth(cap(a.text), groups, 32)
	if rows > 0 { // the longest string may be reallocated
		n += int64(a.longest + a.longest/4)
	}
	return n
}

// Entries implements Grower.
func (a *stringAgg) Entries() int { return len(a.text) }

// Growth implements Grower.
func (a *bytesExtreme) Growth(groups, _ int) int64 { return accum.ExtendGrowth(cap(a.val), groups, 24) }

// Entries implements Grower.
func (a *bytesExtreme) Entries() int { return 0 }

// Growth implements Grower.
func (a *histogram) Growth(groups, _ int) int64 {
	return accum.ExtendGrowth(cap(a.counts), groups*a.bins, 8)
}

// Entries implements Grower.
func (a *histogram) Entries() int { return 0 }

// Growth implements Grower.
func (a *argExtreme) Growth(groups, _ int) int64 { return accum.ExtendGrowth(cap(a.st), groups, 346) }

// Entries implements Grower.
func (a *argExtreme) Entries() int { return 0 }
