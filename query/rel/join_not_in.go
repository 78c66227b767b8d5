package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// notInMatcher implements NOT IN. A right row rejects a left row unless they differ in a key column in which
// neither is NULL. The matcher groups the rows of both sides by their NULL columns, and compares two groups
// through a hash table on the other columns. Without NULLs, that is the join's own table.
//
// See Bellamkonda et al., "Enhanced Subquery Optimizations in Oracle", 2009, section 6.
type notInMatcher struct {
	hashMatcher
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
	m.groups, m.tableBytes = nil, 0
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
	if m.groups == nil {
		if err := m.groupRightRows(); err != nil {
			return err
		}
	}
	lefts, err := groupByNulls(m.keys, b.N, m.j.rt.Check)
	if err != nil {
		return err
	}
	for _, left := range lefts {
		left.rows = slices.DeleteFunc(left.rows, func(row uint32) bool { return m.first[row] != join.None })
		for i := 0; i < len(m.groups) && len(left.rows) > 0; i++ {
			if err := m.reject(left, m.groups[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *notInMatcher) match(matched column.Bitmap) {
	m.hashMatcher.match(matched)
	for _, row := range m.rejected {
		matched.Set(int(row))
	}
}

// groupByNulls groups n keys by their NULL columns. It calls onNew before it adds a group.
func groupByNulls(keys []*column.Vector, n int, onNew func() error) (groups []*nullGroup, _ error) {
	byNulls, isNull := map[string]*nullGroup{}, make([]byte, len(keys))
	for row := range n {
		clear(isNull)
		for k, v := range keys {
			if v.IsNull(row) {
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
		g.rows = append(g.rows, uint32(row))
	}
	return groups, nil
}

func (m *notInMatcher) groupRightRows() (err error) {
	side := m.j.side
	keys := &column.Batch{N: side.rows.N, Cols: side.keysOf(side.rows)}
	if !side.table.HasNull() {
		m.groups = []*nullGroup{{isNull: make([]byte, len(keys.Cols)), keys: keys}}
		return nil
	}
	if err := side.hold(side.held + batchBytes(keys) + 4*int64(keys.N)); err != nil {
		return err
	}
	m.groups, err = groupByNulls(keys.Cols, keys.N, func() error { return side.hold(side.held + nullGroupBytes*int64(len(keys.Cols))) })
	for _, g := range m.groups {
		g.keys = new(gatherer).Take(keys, g.rows)
	}
	// Small groups come first. If they reject all rows, the large groups need no tables.
	slices.SortStableFunc(m.groups, func(a, b *nullGroup) int { return len(a.rows) - len(b.rows) })
	return err
}

// reject moves the rows of left that match a row of right to m.rejected.
func (m *notInMatcher) reject(left, right *nullGroup) error {
	var compared []int
	ignored := make([]byte, len(m.keys))
	for k := range ignored {
		if ignored[k] = left.isNull[k] | right.isNull[k]; ignored[k] == 0 {
			compared = append(compared, k)
		}
	}
	switch len(compared) {
	case len(m.keys):
		return nil // the hashMatcher has compared these groups
	case 0:
		m.rejected, left.rows = append(m.rejected, left.rows...), nil
		return nil
	}
	table, err := m.tableOf(right, string(ignored), compared)
	if err != nil {
		return err
	}
	keys, first := make([]*column.Vector, len(compared)), make([]uint32, len(left.rows))
	for i, k := range compared {
		keys[i] = &column.Vector{}
		kernel.Gather(m.keys[k], left.rows, keys[i])
	}
	table.First(keys, first)
	rest := left.rows[:0]
	for i, row := range left.rows {
		if first[i] == join.None {
			rest = append(rest, row)
		} else {
			m.rejected = append(m.rejected, row)
		}
	}
	left.rows = rest
	return m.j.rt.Check()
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
		m.tableBytes = 0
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
