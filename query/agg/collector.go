package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// Collector is the part of an accumulator that holds input values although the result is small. The
// values can be moved elsewhere when they outgrow memory. A Collector is a SetCollector or a
// SortCollector. The state of any other accumulator is bounded, or no larger than its result.
type Collector interface {
	accum.Grower
	// Evict passes the values of all groups to f, at most batchRows at a time, and empties the
	// groups. Row i of cols belongs to groups[i].
	Evict(batchRows int, f func(groups []uint32, cols []*column.Vector) error) error
}

// SetCollector holds the sets of an aggregate with DISTINCT. It evicts the aggregate's arguments.
type SetCollector interface {
	Collector
	// Plain returns the aggregate that computes the results from the deduplicated rows.
	Plain() *Spec
}

// SortCollector computes its results in one pass over the sorted values, as a percentile or a funnel
// does. The value is the first column that it evicts.
type SortCollector interface {
	Collector
	// FinalSorted appends the results of groups 0..n-1 to dst. All values must have been evicted. next
	// returns the evicted rows in batches, sorted by group and value, with the group as first column.
	FinalSorted(next func() (*column.Batch, error), n int, dst *column.Vector, limits Limits) error
}

// CollectorOf returns the Collector of acc, or nil if it has none.
func CollectorOf(acc accum.Accumulator) Collector {
	switch a := acc.(type) {
	case *elements:
		return CollectorOf(a.Accumulator)
	case *groupPercentile:
		return CollectorOf(a.Accumulator)
	case *distinct:
		if a.spec.OrderSensitive() { // the result, such as that of array_agg, is as large as the set
			return nil
		}
	}
	c, _ := acc.(Collector)
	return c
}

// CollectsValues reports whether the accumulators of s have a Collector.
func (s *Spec) CollectsValues() bool { return CollectorOf(s.New()) != nil }

// WithoutDistinct returns the aggregate that gives the same result as s if its input has no
// duplicates.
func (s *Spec) WithoutDistinct() *Spec {
	plain := *s
	plain.Distinct = false
	return &plain
}

// Plain implements SetCollector.
func (a *distinct) Plain() *Spec { return a.spec.WithoutDistinct() }

// Evict implements Collector.
func (a *distinct) Evict(batchRows int, f func(groups []uint32, cols []*column.Vector) error) (err error) {
	var groups []uint32
	var words []uint64
	flush := func() {
		if err == nil && len(words) > 0 {
			err = f(groups, a.values(words))
		}
		groups, words = groups[:0], words[:0]
	}
	a.each(0, len(a.n), func(g uint32, w uint64) {
		if groups, words = append(groups, g), append(words, w); len(words) == batchRows {
			flush()
		}
	})
	flush()
	if err == nil && a.strings {
		err = a.evictStrings(batchRows, f)
	}
	n := len(a.n)
	*a = *newDistinct(a.spec)
	a.Grow(n)
	return err
}

// evictStrings passes the unhashed strings to f.
func (a *distinct) evictStrings(batchRows int, f func(groups []uint32, cols []*column.Vector) error) (err error) {
	var groups []uint32
	values := column.New(a.spec.Args[0], 0)
	flush := func() {
		if err == nil && len(groups) > 0 {
			err = f(groups, []*column.Vector{values})
		}
		groups = groups[:0]
		values.Reset(values.Type)
	}
	for g, set := range a.unhashed.sets {
		eachString(set, int(a.n[g]), func(s []byte) {
			values.AppendBytes(s)
			if groups = append(groups, uint32(g)); len(groups) == batchRows {
				flush()
			}
		})
	}
	flush()
	return err
}

// Evict implements Collector. The columns are a value and its frequency (int64).
func (a *valueCounts) Evict(batchRows int, f func(groups []uint32, cols []*column.Vector) error) (err error) {
	var groups []uint32
	values, counts := column.New(a.cfg.Type, 0), column.New(schema.Int64, 0)
	flush := func() {
		if err == nil && len(groups) > 0 {
			err = f(groups, []*column.Vector{values, counts})
		}
		groups = groups[:0]
		values.Reset(values.Type)
		counts.Reset(counts.Type)
	}
	evicted := accum.Extend(a.evicted, len(a.st))
	add := func(g int, w uint64, count int64) {
		evicted[g] += count
		values.Append(a.orderedValue(w))
		counts.Append(column.IntValue(schema.Int64, count))
		if groups = append(groups, uint32(g)); len(groups) == batchRows {
			flush()
		}
	}
	for g := 0; g < len(a.st) && err == nil; g++ {
		t := &a.st[g]
		for i, w := range t.words {
			add(g, w, t.counts[i])
		}
		for _, part := range append(t.full, t.pending) {
			for _, w := range part {
				add(g, w, 1)
			}
		}
	}
	flush()
	st := a.st
	clear(st)
	*a = *newRankAccumulator(a.cfg, a.finish).(*valueCounts)
	a.st, a.evicted = st, evicted
	return err
}
