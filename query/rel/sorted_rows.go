package rel

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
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
const sortedRowBytes = 4 + 8 + 8 + 4 + 16

type sortItem struct {
	word       uint64
	group, row uint32
}

// sortRows sorts the build rows by value, which has one entry per row.
func (s *buildSide) sortRows(value *column.Vector) (*sortedRows, error) {
	n := s.rows.N
	if err := s.hold(s.held + int64(n)*sortedRowBytes); err != nil {
		return nil, err
	}
	words, exact := kernel.OrderWords(make([]uint64, 0, n), value, nil)
	groups := make([]uint32, n)
	if s.table != nil {
		s.table.First(s.keysOf(s.rows), groups)
	}
	items := make([]sortItem, 0, n)
	for i, g := range groups {
		if g != join.None && !value.IsNull(i) {
			items = append(items, sortItem{word: words[i], group: g, row: uint32(i)})
		}
	}
	slices.SortFunc(items, func(a, b sortItem) int {
		if a.group != b.group {
			return cmp.Compare(a.group, b.group)
		}
		if a.word != b.word {
			return cmp.Compare(a.word, b.word)
		}
		if !exact {
			if c := kernel.CompareRows(value, int(a.row), value, int(b.row)); c != 0 {
				return c
			}
		}
		return cmp.Compare(a.row, b.row)
	})
	out := &sortedRows{value: value, rows: make([]uint32, len(items)), words: words[:len(items)]}
	for i, it := range items {
		out.rows[i], out.words[i] = it.row, it.word
	}
	if s.table != nil {
		out.from, out.to = make([]uint32, n), make([]uint32, n)
		for i, it := range items {
			if out.to[it.group] == 0 {
				out.from[it.group] = uint32(i)
			}
			out.to[it.group] = uint32(i) + 1
		}
	}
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
