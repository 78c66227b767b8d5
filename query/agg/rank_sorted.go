package agg

import (
	"cmp"
	"io"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// FinalSorted implements SortCollector. Of each group, it keeps only the values that the result needs.
func (a *valueCounts) FinalSorted(next func() (*column.Batch, error), n int, dst *column.Vector, _ Limits) error {
	rows, result := &sortedValues{next: next, batch: &column.Batch{}}, a.sortedMode
	if a.cfg.RanksOnly {
		result = a.sortedRanks
	}
	for g, total := range a.evicted[:n] {
		if total == 0 {
			dst.AppendNull()
		} else if err := result(rows, g, dst); err != nil {
			return err
		}
	}
	return nil
}

// ascending converts a rank among total values from the order of the aggregate to ascending order.
func (a *valueCounts) ascending(rank, total int64) int64 {
	if a.cfg.Descending {
		return total - 1 - rank
	}
	return rank
}

// wantedRanks returns the sorted ascending ranks that finish reads if group g has total values. result is the
// type of the aggregate.
func (a *valueCounts) wantedRanks(g int, total int64, result schema.Type) (ranks []int64, err error) {
	err = a.finish(column.New(result, 0), ranking{group: g, N: total, lookup: func(rank int64) column.Value {
		ranks = append(ranks, a.ascending(rank, total))
		return column.NullValue(a.cfg.Type)
	}})
	slices.Sort(ranks)
	return slices.Compact(ranks), err
}

// sortedRanks appends the result of group g, whose values are next in rows.
func (a *valueCounts) sortedRanks(rows *sortedValues, g int, dst *column.Vector) error {
	total := a.evicted[g]
	ranks, err := a.wantedRanks(g, total, dst.Type)
	if err != nil {
		return err
	}

	// Value i of kept is the value of the ranks below ends[i] that no earlier value covers.
	kept, ends, seen := column.New(a.cfg.Type, 0), []int64(nil), int64(0)
	err = rows.each(total, func(v *column.Vector, i int, count int64) {
		if seen += count; len(ranks) > 0 && ranks[0] < seen {
			kept.AppendFrom(v, i)
			covered, _ := slices.BinarySearch(ranks, seen)
			ends, ranks = append(ends, seen), ranks[covered:]
		}
	})
	if err != nil {
		return err
	}
	return a.finish(dst, ranking{group: g, N: total, lookup: func(rank int64) column.Value {
		i, _ := slices.BinarySearch(ends, a.ascending(rank, total)+1)
		return kept.Value(i)
	}})
}

// sortedMode appends the most frequent value of group g, whose values are next in rows.
func (a *valueCounts) sortedMode(rows *sortedValues, g int, dst *column.Vector) error {
	total := a.evicted[g]
	current, best := column.New(a.cfg.Type, 1), column.New(a.cfg.Type, 1)
	var run, longest int64
	endRun := func() {
		if run > longest || run == longest && a.cfg.Descending {
			current, best, longest = best, current, run
		}
		current.Reset(a.cfg.Type)
		run = 0
	}
	err := rows.each(total, func(v *column.Vector, i int, count int64) {
		if run > 0 && kernel.CompareRows(current, 0, v, i) != 0 {
			endRun()
		}
		if run == 0 {
			current.AppendFrom(v, i)
		}
		run += count
	})
	if err != nil {
		return err
	}
	endRun()
	dst.AppendFrom(best, 0)
	return nil
}

// sortedValues reads the rows that valueCounts has evicted: group, value and frequency.
type sortedValues struct {
	next  func() (*column.Batch, error)
	batch *column.Batch
	at    int
}

// each calls f for the next rows, until their frequencies add up to total.
func (r *sortedValues) each(total int64, f func(v *column.Vector, i int, count int64)) error {
	for ; total > 0; r.at++ {
		for r.at == r.batch.N {
			b, err := r.next()
			if b == nil || err != nil {
				return cmp.Or(err, io.ErrUnexpectedEOF)
			}
			r.batch, r.at = b, 0
		}
		count := r.batch.Cols[2].Value(r.at).I
		f(r.batch.Cols[1], r.at, count)
		total -= count
	}
	return nil
}
