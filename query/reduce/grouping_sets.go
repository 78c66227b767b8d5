package reduce

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// SetsMerger rolls up partial aggregates, grouped by all grouping columns, into several grouping
// sets. It is not safe for concurrent use.
type SetsMerger struct {
	types   []schema.Type
	sets    [][]int
	mergers []*Merger
	rollups []rollup // for each grouping set, how its groups derive from those of a larger set
}

// rollup derives the groups of a grouping set from the groups of its parent, an earlier set with a
// superset of its columns. For example, (a, b) is a parent of (a). Only the first row of each
// parent group then needs to be hashed.
type rollup struct {
	parent *Merger  // merger of the parent set; nil if there is none, and every row is hashed
	groups []uint32 // maps the parent's group IDs to this set's group IDs
}

// findGroups sets m.gids to the group of each row of b, using the parent's group IDs. The parent
// must have just merged the same batch.
func (r *rollup) findGroups(m *Merger, b *column.Batch) {
	known := len(r.groups)
	if fresh := kernel.Fresh(r.parent.gids, known, nil); len(fresh) > 0 {
		keys := slices.Clone(b.Cols[:len(m.types)])
		if len(fresh) < b.N {
			for k := range keys {
				keys[k] = &column.Vector{}
				kernel.Gather(b.Cols[k], fresh, keys[k])
			}
		}
		r.groups = append(r.groups, make([]uint32, len(fresh))...)
		m.table.Number(keys, r.groups[known:])
		m.n = m.table.Len()
	}
	m.gids = m.gids[:0]
	for _, g := range r.parent.gids {
		m.gids = append(m.gids, r.groups[g])
	}
}

// parentOf returns the merger of the most recently added grouping set that contains all of columns,
// or nil. added has the columns of each set that has a merger.
func (m *SetsMerger) parentOf(columns column.Bitmap, added []column.Bitmap) *Merger {
	if !columns.Any() {
		return nil
	}
	for i, parent := range slices.Backward(added) {
		missing := uint64(0)
		for w := 0; w < len(columns) && missing == 0; w++ {
			missing = columns[w] &^ parent[w]
		}
		if missing == 0 {
			return m.mergers[i]
		}
	}
	return nil
}

// SetsMergerBytes estimates the memory that NewSetsMerger allocates for the given number of aggregates.
func SetsMergerBytes(sets [][]int, aggs int) (n int64) {
	const bytesPerColumn = 400 // an empty vector or accumulator
	for _, set := range sets {
		n += int64(len(set)+aggs) * bytesPerColumn
	}
	return n
}

// NewSetsMerger returns a SetsMerger. groupTypes are the types of all group columns, and each
// element of sets lists the indexes of the group columns in one grouping set.
func NewSetsMerger(sets [][]int, groupTypes []schema.Type, aggs []plan.AggCall) *SetsMerger {
	m := &SetsMerger{types: groupTypes, sets: sets}
	var added []column.Bitmap
	for _, set := range sets {
		types, columns := make([]schema.Type, len(set)), column.NewBitmap(len(groupTypes))
		for i, k := range set {
			types[i] = groupTypes[k]
			columns.Set(k)
		}
		m.rollups, added = append(m.rollups, rollup{parent: m.parentOf(columns, added)}), append(added, columns)
		m.mergers = append(m.mergers, NewMerger(len(set), types, aggs))
	}
	return m
}

// OnGrowth is like Merger.OnGrowth, for all sets.
func (m *SetsMerger) OnGrowth(f func(bytes int64) error) {
	for _, x := range m.mergers {
		x.OnGrowth(f)
	}
}

// Bytes returns the memory that the merger holds.
func (m *SetsMerger) Bytes() int64 {
	n := int64(0)
	for i, x := range m.mergers {
		n += x.Bytes() + 4*int64(cap(m.rollups[i].groups))
	}
	return n
}

// Growth returns an upper bound on the bytes that the hash tables and accumulators of all grouping
// sets allocate when the given number of rows is added. It ignores small allocations.
func (m *SetsMerger) Growth(rows int) int64 {
	n := int64(0)
	for i, x := range m.mergers {
		groups := m.rollups[i].groups
		n += x.Growth(rows) + kernel.AppendGrowth(len(groups), cap(groups), rows, 4)
	}
	return n
}

// ResultBytes estimates the bytes that Finish allocates, including the concatenation of all sets.
func (m *SetsMerger) ResultBytes() int64 {
	n := int64(0)
	for i, x := range m.mergers {
		n += 2 * (x.ResultBytes() + NullKeyBytes(m.types, m.sets[i], x.n))
		n += column.MemoryBytes(x.table.Rows())
	}
	return n
}

// Add merges a batch into every set, as Merger.Add does.
func (m *SetsMerger) Add(b *column.Batch) error {
	if b.N == 0 {
		return nil
	}
	for i, set := range m.sets {
		part := &column.Batch{N: b.N}
		for _, k := range set {
			part.Cols = append(part.Cols, b.Cols[k])
		}
		part.Cols = append(part.Cols, b.Cols[len(m.types):]...)
		x := m.mergers[i]
		if err := x.check(part); err != nil {
			return err
		}
		if r := &m.rollups[i]; r.parent != nil {
			r.findGroups(x, part)
		} else {
			x.findGroups(part)
		}
		if err := x.mergeStates(part); err != nil {
			return err
		}
	}
	return nil
}

// Finish returns the groups of all grouping sets. Each row has all group columns (NULL for columns
// outside the row's set), then the aggregate results, and then, if number is true, the index of the
// set as an int32. The merger must not be used afterwards.
func (m *SetsMerger) Finish(number bool, limits agg.Limits) (*column.Batch, error) {
	parts := make([]*column.Batch, len(m.sets))
	for i, set := range m.sets {
		b, err := m.mergers[i].Finish(limits)
		if err != nil {
			return nil, err
		}
		parts[i] = SetRows(b, m.types, set)
		if number {
			parts[i].Cols = append(parts[i].Cols, SetNumber(i, b.N))
		}
	}
	return Concat(parts), nil
}

// SetRows expands the leading key columns of b to all grouping columns, with NULL for those not in
// set.
func SetRows(b *column.Batch, types []schema.Type, set []int) *column.Batch {
	out := &column.Batch{N: b.N}
	for k, t := range types {
		out.Cols = append(out.Cols, setColumn(b, k, t, set))
	}
	out.Cols = append(out.Cols, b.Cols[len(set):]...)
	return out
}

// NullKeyBytes returns the size of the columns that SetRows adds to the given number of rows.
func NullKeyBytes(types []schema.Type, set []int, rows int) (n int64) {
	for _, t := range types {
		n += column.RowWidth(t)
	}
	for _, k := range set {
		n -= column.RowWidth(types[k])
	}
	return n * int64(rows)
}

func setColumn(b *column.Batch, k int, t schema.Type, set []int) *column.Vector {
	for i, s := range set {
		if s == k {
			return b.Cols[i]
		}
	}
	return column.NewConst(column.NullValue(t), b.N).Flatten()
}

// SetNumber returns an int32 column with n copies of the grouping set index i.
func SetNumber(i, n int) *column.Vector {
	return column.NewConst(column.IntValue(schema.Int32, int64(i)), n).Flatten()
}
