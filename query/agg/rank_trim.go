package agg

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// This file computes an exact percentile of values that are spread over many states, without bringing them
// together (Munro and Paterson, "Selection and Sorting with Limited Storage", 1980):
//
//  1. Summarize reduces each state to a few thousand of its values.
//  2. All summaries together bound the value of each rank that the percentile reads.
//  3. A Trimmer reduces each state to the values within these bounds.
//
// Both reductions add the frequency of a dropped value to the next larger value that they keep. The results
// are therefore ordinary states with the same number of rows, and the trimmed ones merge to the exact result.

// summaryValues is the number of values in a summary. Trimming keeps about 2/summaryValues of the rows per rank.
const summaryValues = 4096

// CanTrim reports whether s is an exact percentile whose fractions are the same for all groups.
func (s *Spec) CanTrim() bool {
	return !s.Distinct && (s.ID == idPercentileCont || s.ID == idPercentileDisc || s.ID == idPercentile || s.ID == idPercentileMV)
}

// oneGroup returns an accumulator of s with one empty group. CanTrim must hold.
func (s *Spec) oneGroup() *valueCounts {
	a := CollectorOf(s.New()).(*valueCounts)
	a.Grow(1)
	return a
}

// load replaces the only group of a by an encoded state, and returns its values in ascending order.
func (a *valueCounts) load(state []byte) (_ ranking, err error) {
	a.st[0] = tally{}
	err = a.mergeState(0, state)
	return a.counts(0), err
}

// appendKept appends to dst the state with the values of r for which keep is true, and the largest value. keep
// gets the values' indexes in ascending order, and the frequency that the value would have.
func (a *valueCounts) appendKept(dst *column.Vector, r ranking, keep func(i int, count int64) bool) error {
	var kept tally
	var count int64
	for i, w := range r.words {
		if count += r.counts[i]; keep(i, count) || i == len(r.words)-1 {
			kept.words, kept.counts, count = append(kept.words, w), append(kept.counts, count), 0
		}
	}
	a.st[0] = kept
	return a.State(0, 1, []*column.Vector{dst})
}

// Summarize appends the summary of a state to dst. CanTrim must hold.
//
// INVARIANT: the summary has the smallest value, and adds at most n/summaryValues of the state's n rows to any value.
func (s *Spec) Summarize(dst *column.Vector, state []byte) error {
	a := s.oneGroup()
	r, err := a.load(state)
	if err != nil {
		return err
	}
	return a.appendKept(dst, r, func(i int, count int64) bool { return i == 0 || count > r.N/summaryValues })
}

// Trimmer trims the states of one percentile. It needs the summaries of all states before the first call of Trim.
type Trimmer struct {
	spec      *Spec
	summaries *valueCounts
	bounds    [][2]uint64 // the inclusive bounds of each wanted rank, as words of summaries
}

// NewTrimmer returns a Trimmer without summaries. CanTrim must hold.
func (s *Spec) NewTrimmer() *Trimmer { return &Trimmer{spec: s, summaries: s.oneGroup()} }

// AddSummaries adds the first n rows of v.
func (t *Trimmer) AddSummaries(v *column.Vector, n int) error {
	return t.summaries.Merge(nil, n, []*column.Vector{v})
}

// Bytes returns the size of the summaries.
func (t *Trimmer) Bytes() int64 { return t.summaries.Bytes() }

// findBounds sets t.bounds. Summaries move rows only to larger values, so the value that they give for a rank is
// an upper bound. They move at most slack rows past any value, so that of rank - slack is a lower bound.
func (t *Trimmer) findBounds() error {
	r := t.summaries.counts(0)
	if r.N == 0 {
		return nil
	}
	ranks, err := t.summaries.wantedRanks(0, r.N, t.spec.ResultType())
	ends := slices.Clone(r.counts)
	for i := 1; i < len(ends); i++ {
		ends[i] += ends[i-1]
	}
	wordAt := func(rank int64) uint64 {
		i, _ := slices.BinarySearch(ends, rank+1)
		return r.words[i]
	}
	slack := r.N / summaryValues
	for _, rank := range ranks {
		t.bounds = append(t.bounds, [2]uint64{wordAt(max(rank-slack, 0)), wordAt(rank)})
	}
	return err
}

// Trim appends the trimmed form of a state to dst.
func (t *Trimmer) Trim(dst *column.Vector, state []byte) error {
	if t.bounds == nil {
		if err := t.findBounds(); err != nil {
			return err
		}
	}
	a := t.spec.oneGroup()
	r, err := a.load(state)
	if err != nil {
		return err
	}
	compare := cmp.Compare[uint64]
	if a.wide != nil {
		compare = func(w, bound uint64) int {
			return kernel.CompareRows(a.wide.vals, int(w), t.summaries.wide.vals, int(bound))
		}
	}
	bounds := t.bounds
	return a.appendKept(dst, r, func(i int, _ int64) bool {
		for len(bounds) > 0 && compare(r.words[i], bounds[0][1]) > 0 {
			bounds = bounds[1:]
		}
		// The last value below a lower bound is kept too, so that the rows before it stay below that bound.
		return len(bounds) > 0 && compare(r.words[min(i+1, len(r.words)-1)], bounds[0][0]) >= 0
	})
}

// DecodedBytes estimates the working memory of Summarize, Trim or SplitSet for the state of an aggregate without
// GROUP BY. Such a state has no unsorted values (see staysUnsorted).
func (s *Spec) DecodedBytes(state []byte) int64 {
	// A percentile's value and frequency can be encoded in two bytes. They are decoded into growing arrays
	// of words, and wide values also into a hash table.
	const copies, valueBytes, wideValueBytes = 3, 32, 128
	n := copies * int64(len(state))
	if !s.CanTrim() {
		return n
	}
	a := s.oneGroup()
	rest, _ := accum.ReadHeader(state, a.cfg.ID) // decoding reports a corrupt state
	values := int64((&accum.Decoder{Rest: rest}).Length())
	if a.wide != nil {
		return n + wideValueBytes*values
	}
	return n + valueBytes*values
}
