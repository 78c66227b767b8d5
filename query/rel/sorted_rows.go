package rel

import (
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
)

// sortedRows orders a build side by join key, if any, and then by a value. Rows with a NULL key or
// value are omitted.
type sortedRows struct {
	value *column.Vector // the value to sort by, for each build row in its original order
	rows  []uint32
	words []uint64 // order-preserving prefixes of the values, parallel to rows
	// rows[from[k]:to[k]] are the build rows with one join key, where k is the first build row that
	// has that key. Both slices are nil if the join has no equality keys.
	from, to []uint32
}

// sortedRowBytes is the memory per row, including sort scratch space.
const sortedRowBytes = 4 + 8 + order.BytesPerRow

// sortRows sorts the build rows by value, which has one entry per row.
func (s *buildSide) sortRows(value *column.Vector) (*sortedRows, error) {
	n := s.rows.N
	if err := s.hold(s.held + int64(n)*sortedRowBytes); err != nil {
		return nil, err
	}
	groups, err := s.keyGroups()
	if err != nil {
		return nil, err
	}
	out, excluded := &sortedRows{value: value}, 0
	for row, g := range groups {
		if g == join.None || value.IsNull(row) {
			groups[row] = join.None
			excluded++
		}
	}
	o, err := order.SortWithinGroups(groups, value, s.j.rt.Check)
	if err != nil {
		return nil, err
	}
	out.rows = make([]uint32, n-excluded)
	for i := range out.rows {
		// Skip the excluded rows. Their group is join.None, which sorts first.
		out.rows[i] = o.Row(uint32(excluded + i))
	}
	if s.table != nil {
		out.from, out.to = groupRanges(groups)
	}
	out.words, _ = kernel.OrderWords(nil, value, out.rows)
	return out, nil
}

// group returns the range of s.rows that has one join key. The key is identified by its first build
// row, as returned by the hash table.
func (s *sortedRows) group(first uint32) (from, to int) {
	switch {
	case s.from == nil:
		return 0, len(s.rows)
	case first == join.None:
		return 0, 0
	}
	return int(s.from[first]), int(s.to[first])
}

// search returns the first index in [from, to) whose value is > v[i], or >= with orEqual.
func (s *sortedRows) search(from, to int, v *column.Vector, i int, orEqual bool) int {
	if v.Kind() == schema.KindInt64 && s.value.Kind() == schema.KindInt64 && !v.Const {
		// Search the sort keys in s.words instead of the values. They are contiguous, which saves a
		// cache miss per step.
		words, w := s.words[from:to], uint64(v.Int64s[i])^1<<63
		return from + sort.Search(len(words), func(k int) bool { return words[k] > w || orEqual && words[k] == w })
	}
	most := 0
	if orEqual {
		most = -1
	}
	for from < to {
		mid := int(uint(from+to) >> 1)
		if kernel.CompareRows(s.value, int(s.rows[mid]), v, i) > most {
			to = mid
		} else {
			from = mid + 1
		}
	}
	return from
}

// keyGroups returns, for each build row, the first row with the same key, or join.None. Without
// join keys, all rows form one group. A large build side is probed on all cores.
func (s *buildSide) keyGroups() ([]uint32, error) {
	const step = 1 << 15
	groups := make([]uint32, s.rows.N)
	if s.table == nil {
		return groups, nil
	}
	workers := min(resource.Cores(), len(groups)/step+1)
	return groups, runConcurrently(workers, func(worker int) error {
		for from := worker * step; from < len(groups); from += workers * step {
			if err := s.j.rt.Check(); err != nil {
				return err
			}
			to := min(from+step, len(groups))
			s.table.First(s.keysOf(s.rows.Slice(from, to)), groups[from:to])
		}
		return nil
	})
}

// groupRanges returns the range [from[g], to[g]) that each group g occupies once the rows are
// sorted by group. Rows in the group join.None are not counted.
func groupRanges(groups []uint32) (from, to []uint32) {
	from, to = make([]uint32, len(groups)), make([]uint32, len(groups))
	for _, g := range groups {
		if g != join.None {
			to[g]++
		}
	}
	at := uint32(0)
	for g, n := range to {
		if n > 0 {
			from[g], to[g] = at, at+n
			at += n
		}
	}
	return from, to
}
