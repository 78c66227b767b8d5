package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// notInMatcher implements NOT IN. A right row rejects a left row unless they differ in a key column in which
// neither is NULL. The matcher groups the rows of both sides by their NULL columns, and compares two groups
// through a hash table on the other columns. Without NULLs, that is the join's own table.
//
// See Bellamkonda et al., "Enhanced Subquery Optimizations in Oracle", 2009, section 6.
type notInMatcher struct {
	hashMatcher
	all        *nullGroup   // all right rows, with the columns in which any of them is NULL
	groups     []*nullGroup // of the right rows; nil until a NULL requires them
	tableBytes int64        // the size of the groups' tables
	rejected   []uint32     // the rows of the left batch that a NULL has rejected
}

// nullGroup holds the keys that are NULL in the same columns.
type nullGroup struct {
	isNull []byte   // for each key column, 1 if it is NULL
	rows   []uint32 // positions in the batch that was grouped
	// Only groups of right rows have keys and tables. The key of the map marks the columns that a table ignores, like isNull.
	keys   *column.Batch
	tables map[string]*join.Table
}

// nullGroupBytes is the fixed memory of a nullGroup or one of its tables, per key column.
const nullGroupBytes = 512

func (m *notInMatcher) index() error {
	side := m.j.side
	keys := &column.Batch{N: side.rows.N, Cols: side.keysOf(side.rows)}
	m.all, m.groups, m.tableBytes = &nullGroup{isNull: nullColumnsOf(keys.Cols), keys: keys}, nil, 0
	return nil
}

func (m *notInMatcher) start(b *column.Batch) error {
	m.rejected = m.rejected[:0]
	if err := m.hashMatcher.start(b); err != nil {
		return err
	}
	side := m.j.side
	if side.rows.N == 0 || !side.table.HasNull() && !slices.ContainsFunc(m.keys, (*column.Vector).HasNulls) {
		return nil
	}
	if len(m.keys) == 1 { // a NULL leaves no column to compare
		for row := range b.N {
			if side.table.HasNull() || m.keys[0].IsNull(row) {
				m.rejected = append(m.rejected, uint32(row))
			}
		}
		return nil
	}
	undecided, err := m.matchByCompleteColumns()
	if err != nil || len(undecided) == 0 {
		return err
	}
	if m.groups == nil {
		if err := m.groupRightRows(); err != nil {
			return err
		}
	}
	lefts, err := groupByNulls(m.keys, undecided, m.j.rt.Check)
	if err != nil {
		return err
	}
	for _, left := range lefts {
		for i := 0; i < len(m.groups) && len(left.rows) > 0; i++ {
			if err := m.reject(left, m.groups[i]); err != nil {
				return err
			}
		}
		if err := m.j.rt.Check(); err != nil {
			return err
		}
	}
	return nil
}

// maxDirectComparisons is the number of right rows up to which comparing a left row with each is cheaper than more hashing.
const maxDirectComparisons = 8

// matchByCompleteColumns decides the left rows that have few candidates by the columns without any NULL, and returns the
// other rows that have no exact match. Wide rows can form thousands of groups, but usually include an ID.
func (m *notInMatcher) matchByCompleteColumns() (undecided []uint32, _ error) {
	for row, match := range m.first {
		if match == join.None && (m.j.side.table.HasNull() || kernel.AnyNull(m.keys, row)) {
			undecided = append(undecided, uint32(row))
		}
	}
	left := &nullGroup{isNull: nullColumnsOf(m.keys), rows: undecided}
	table, first, err := m.probe(left, m.all)
	if table == nil || err != nil {
		return undecided, err
	}
	undecided = undecided[:0]
	for i, row := range left.rows {
		candidate, tests := first[i], 0
		for ; candidate != join.None && tests < maxDirectComparisons && m.differ(row, m.all, candidate); tests++ {
			candidate = table.Next(candidate)
		}
		switch {
		case candidate == join.None:
		case tests < maxDirectComparisons:
			m.rejected = append(m.rejected, row)
		default:
			undecided = append(undecided, row)
		}
	}
	return undecided, nil
}

// differ reports whether a left row and row r of right have different values in some column.
func (m *notInMatcher) differ(row uint32, right *nullGroup, r uint32) bool {
	for k, v := range m.keys {
		if w := right.keys.Cols[k]; !v.IsNull(int(row)) && !w.IsNull(int(r)) && kernel.CompareRows(v, int(row), w, int(r)) != 0 {
			return true
		}
	}
	return false
}

// nullColumnsOf returns 1 for each column that has a NULL, and 0 for the others.
func nullColumnsOf(keys []*column.Vector) []byte {
	isNull := make([]byte, len(keys))
	for k, v := range keys {
		if v.HasNulls() {
			isNull[k] = 1
		}
	}
	return isNull
}

func (m *notInMatcher) match(matched column.Bitmap) {
	m.hashMatcher.match(matched)
	for _, row := range m.rejected {
		matched.Set(int(row))
	}
}

// groupByNulls groups the given rows of keys by their NULL columns. It calls onNew before it adds a group.
func groupByNulls(keys []*column.Vector, rows []uint32, onNew func() error) (groups []*nullGroup, _ error) {
	byNulls, isNull := map[string]*nullGroup{}, make([]byte, len(keys))
	for _, row := range rows {
		clear(isNull)
		for k, v := range keys {
			if v.IsNull(int(row)) {
				isNull[k] = 1
			}
		}
		g := byNulls[string(isNull)]
		if g == nil {
			if err := onNew(); err != nil {
				return nil, err
			}
			g = &nullGroup{isNull: slices.Clone(isNull)}
			byNulls[string(isNull)], groups = g, append(groups, g)
		}
		g.rows = append(g.rows, row)
	}
	return groups, nil
}

func (m *notInMatcher) groupRightRows() (err error) {
	side, keys := m.j.side, m.all.keys
	if !side.table.HasNull() {
		m.groups = []*nullGroup{m.all}
		return nil
	}
	if err := side.hold(side.held + batchBytes(keys) + 8*int64(keys.N)); err != nil {
		return err
	}
	m.groups, err = groupByNulls(keys.Cols, unset(nil, 0, keys.N, nil), func() error { return side.hold(side.held + nullGroupBytes*int64(len(keys.Cols))) })
	for _, g := range m.groups {
		g.keys = reduce.Take(keys, g.rows)
	}
	// Small groups come first. If they reject all rows, the large groups need no tables.
	slices.SortStableFunc(m.groups, func(a, b *nullGroup) int { return len(a.rows) - len(b.rows) })
	return err
}

// reject moves the rows of left that match a row of right to m.rejected.
func (m *notInMatcher) reject(left, right *nullGroup) error {
	if !slices.Contains(left.isNull, 1) && !slices.Contains(right.isNull, 1) {
		return nil // the hashMatcher has compared these groups
	}
	var first []uint32
	if right.keys.N*len(left.rows) > maxDirectComparisons*maxDirectComparisons {
		var err error
		if _, first, err = m.probe(left, right); err != nil {
			return err
		}
	}
	rest := left.rows[:0]
	for i, row := range left.rows {
		found := first != nil && first[i] != join.None
		for r := 0; first == nil && !found && r < right.keys.N; r++ {
			found = !m.differ(row, right, uint32(r))
		}
		if found {
			m.rejected = append(m.rejected, row)
		} else {
			rest = append(rest, row)
		}
	}
	left.rows = rest
	return nil
}

// probe returns a table of right on the columns that are NULL in neither group, and the first match for each row of left.
// Both are nil if there is no such column.
func (m *notInMatcher) probe(left, right *nullGroup) (_ *join.Table, first []uint32, _ error) {
	var compared []int
	var keys []*column.Vector
	ignored := make([]byte, len(m.keys))
	for k, v := range m.keys {
		if ignored[k] = left.isNull[k] | right.isNull[k]; ignored[k] == 0 {
			compared, keys = append(compared, k), append(keys, v)
		}
	}
	if len(compared) == 0 || len(left.rows) == 0 {
		return nil, nil, nil
	}
	table, err := m.tableOf(right, string(ignored), compared)
	if err != nil {
		return nil, nil, err
	}
	first = make([]uint32, len(left.rows))
	table.First(reduce.Take(&column.Batch{Cols: keys}, left.rows).Cols, first)
	return table, first, m.j.rt.Check()
}

// tableOf returns the table on the compared columns of g. There can be one for each subset of the columns, so all
// tables are dropped when memory runs short.
func (m *notInMatcher) tableOf(g *nullGroup, ignored string, compared []int) (*join.Table, error) {
	if table := g.tables[ignored]; table != nil {
		return table, nil
	}
	side, needed := m.j.side, join.MaxBuildBytes(g.keys.N)
	otherBytes := side.held - m.tableBytes
	if m.tableBytes > otherBytes && m.j.rt.Mem.UnderPressure(needed) {
		for _, g := range m.groups {
			g.tables = nil
		}
		m.all.tables, m.tableBytes = nil, 0
	}
	if err := side.hold(otherBytes + m.tableBytes + needed); err != nil {
		return nil, err
	}
	table := join.Build(g.keys, compared)
	if g.tables == nil {
		g.tables = map[string]*join.Table{}
	}
	g.tables[ignored] = table
	m.tableBytes += table.Bytes() + nullGroupBytes*int64(len(compared))
	return table, side.hold(otherBytes + m.tableBytes)
}
