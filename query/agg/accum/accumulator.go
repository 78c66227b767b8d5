// Package accum defines the Accumulator interface that operators use to compute aggregates, and the
// state encoding that its implementations share. agg.Spec.New creates accumulators.
package accum

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// Accumulator holds the states of one aggregation for groups 0..n-1. It is
// used by one goroutine.
type Accumulator interface {
	// Grow ensures that groups 0..n-1 exist. New groups are empty.
	Grow(n int)
	// Update adds n rows to their groups. Row i belongs to groups[i], or to group 0 if groups is
	// nil. args are the argument vectors; count(*) has none. NULL arguments are skipped as SQL
	// requires. The caller has already applied any FILTER clause.
	Update(groups []uint32, n int, args []*column.Vector) error
	// Merge merges n states written by State into groups (nil means group 0). It returns
	// ErrCorruptState for invalid states, after which the accumulator must be discarded.
	Merge(groups []uint32, n int, states []*column.Vector) error
	// State appends the states of groups from..to-1 to dst, one vector per
	// agg.Spec.StateTypes.
	State(from, to int, dst []*column.Vector) error
	// Final appends the results of groups from..to-1 to dst.
	Final(from, to int, dst *column.Vector) error
	// Bytes returns the memory used by the states.
	Bytes() int64
}

// SlowFinal is an Accumulator whose Final may take long and may be called for
// different groups at the same time.
type SlowFinal interface {
	// FinalWork estimates the nanoseconds that Final takes for all groups.
	FinalWork() int64
}

// Absorber is an Accumulator that can merge another accumulator of the same agg.Spec directly,
// without encoding its states.
type Absorber interface {
	// Absorb folds group i of other into groups[i]. other must not be used
	// afterwards.
	Absorb(groups []uint32, other Accumulator) error
}

// Resetter is an Accumulator that can drop its groups and reuse their memory.
type Resetter interface{ Reset() }

// Grower is an Accumulator that predicts its allocations, so that the memory limit can be enforced
// before a table is resized.
type Grower interface {
	// Growth bounds the bytes of new large allocations caused by Grow(groups) followed by adding
	// that many rows or states. Variable-length values are assumed to resemble the existing ones.
	Growth(groups, rows int) int64
	// Entries returns the number of entries that merging this accumulator would add to another
	// accumulator. Pass it as rows to the Growth method of the destination.
	Entries() int
}

// Growth predicts the allocations of any accumulator, as Grower.Growth does. had is the
// accumulator's current number of groups. An accumulator that is not a Grower is assumed to have
// fixed-size states.
func Growth(a Accumulator, had, groups, rows int) int64 {
	switch g, ok := a.(Grower); {
	case ok:
		return g.Growth(groups, rows)
	case groups <= had || had == 0:
		return 0
	}
	return a.Bytes() / int64(had) * int64(groups)
}

// MergeGrowth bounds the bytes allocated by merging other into a, assuming no new groups.
func MergeGrowth(a, other Accumulator) int64 {
	g, ok := a.(Grower)
	if !ok {
		return 0
	}
	return min(g.Growth(0, other.(Grower).Entries()), 3*other.Bytes())
}

// ExtendGrowth returns an upper bound on the bytes that Extend allocates to grow a slice with the
// given capacity to n elements of size bytes each.
func ExtendGrowth(capacity, n int, size int64) int64 {
	if n <= capacity {
		return 0
	}
	return int64(max(n, 2*capacity)) * size
}

// Group returns the group of row i.
func Group(groups []uint32, i int) uint32 {
	if groups == nil {
		return 0
	}
	return groups[i]
}

// Extend returns s with at least n elements; new ones are zero. Not every caller can predict the size
// of the states, so a large array must also fit in the heap; see resource.CheckUncharged.
func Extend[T any](s []T, n int) []T {
	if n <= len(s) {
		return s
	}
	if n <= cap(s) {
		old := len(s)
		s = s[:n]
		clear(s[old:])
		return s
	}
	out := resource.Make[T](max(n, 2*cap(s)))[:n]
	copy(out, s)
	return out
}
