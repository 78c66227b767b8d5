package rel

import (
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
)

// sortedRows orders a build side by join key, if any, and then by a value. Rows with a NULL key or
// value are omitted.
type sortedRows struct {
	value *column.Vector // indexed by build row
	rows  []uint32
	words []uint64 // order-preserving prefixes of the values, parallel to rows
	// from and to give each key's range in rows, indexed by the key's first build row. They are nil
	// without keys.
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
	o, err := order.SortWithinGroups(groups, value, s.j.q.Check)
	if err != nil {
		return nil, err
	}
	out.rows = make([]uint32, n-excluded)
	for i := range out.rows {
		out.rows[i] = o.Row(uint32(excluded + i)) // join.None sorts first
	}
	if s.table != nil {
		out.from, out.to = groupRanges(groups)
	}
	out.words, _ = kernel.OrderWords(nil, value, out.rows)
	return out, nil
}

// group returns the range in rows of the key whose first build row is first.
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
		// The words are contiguous, which saves a cache miss per step.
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

// keyGroups returns, for each build row, the first row with the same key. It uses all cores for a
// large build side.
func (s *buildSide) keyGroups() ([]uint32, error) {
	const step = 1 << 15
	groups := make([]uint32, s.rows.N)
	if s.table == nil {
		return groups, nil
	}
	workers := min(resource.Cores(), len(groups)/step+1)
	lookUp := func(worker int) error {
		for from := worker * step; from < len(groups); from += workers * step {
			if err := s.j.q.Check(); err != nil {
				return err
			}
			to := min(from+step, len(groups))
			s.table.First(s.keysOf(s.rows.Slice(from, to)), groups[from:to])
		}
		return nil
	}
	var g safego.Group
	for worker := 1; worker < workers; worker++ {
		g.Start(func() error { return lookUp(worker) })
	}
	g.Run(func() error { return lookUp(0) })
	return groups, g.Wait()
}

// groupRanges returns the range of each group other than join.None in a list that is sorted by group.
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
