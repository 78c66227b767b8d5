package routing

import (
	"cmp"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/segment"
)

// blockSegments is how many segments are looked at together first: of a table in
// the order of time most blocks are passed over whole.
const blockSegments = 32

// block is a run of listed segments with what is known of all of them together.
type block struct {
	segs []listed
	rows int64
	// ranges are summed up when the first filter asks.
	ranges pruning.RangeFunc
}

// blockColumn is what holds for a column in a block.
type blockColumn struct {
	id    uint32
	known pruning.Range
}

// newBlocks cuts sealed segments into blocks of one partition each. Those that the
// old listing has too are taken over.
func newBlocks(segs []listed, old *listing) (out []*block) {
	known := map[*segment.Stats]*block{} // by the first segment's
	if old != nil {
		for _, b := range old.blocks {
			known[b.segs[0].stats] = b
		}
	}
	for from := 0; from < len(segs); {
		to := from + 1
		for to < len(segs) && to-from < blockSegments && segs[to].seg.Partition == segs[from].seg.Partition {
			to++
		}
		out = append(out, newBlock(segs[from:to], known[segs[from].stats]))
		from = to
	}
	return out
}

// newBlock returns a block of segments; was may be one of the same.
func newBlock(segs []listed, was *block) *block {
	if was != nil && slices.EqualFunc(segs, was.segs, func(a, b listed) bool { return a.stats == b.stats }) {
		return &block{segs, was.rows, was.ranges}
	}
	columns := sync.OnceValue(func() []blockColumn { return sumUp(segs) })
	rows := int64(0)
	for i := range segs {
		rows += int64(segs[i].seg.Rows)
	}
	return &block{segs, rows, func(c *plan.LeafCol) pruning.Range {
		if c.ID == 0 {
			return pruning.Unbounded
		}
		known := columns()
		i, ok := slices.BinarySearchFunc(known, c.ID, func(x blockColumn, id uint32) int { return cmp.Compare(x.id, id) })
		if !ok {
			return pruning.Range{HasNulls: true, AllNull: true}
		}
		return known[i].known
	}}
}

// sumUp returns what holds for the columns of all the segments.
func sumUp(segs []listed) []blockColumn {
	var ids []uint32
	for i := range segs {
		for k := range segs[i].stats.Columns {
			ids = append(ids, segs[i].stats.Columns[k].ID)
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	out := make([]blockColumn, len(ids))
	for n, id := range ids {
		col := plan.LeafCol{ID: id}
		r := segs[0].ranges(&col)
		for i := 1; i < len(segs); i++ {
			r = union(r, segs[i].ranges(&col))
		}
		if r.Holds = nil; r.HasRange {
			r.Holds = holds(segs, id)
		}
		out[n] = blockColumn{id, r}
	}
	return out
}

// holds returns what the partitions of a column tell of its values in all segments.
func holds(segs []listed, id uint32) func(column.Value) bool {
	list := make([]*segment.Partitions, len(segs))
	for i := range segs {
		if c := segs[i].stats.Column(id); c != nil {
			list[i] = c.Partitions
		}
	}
	if all := segment.UnitePartitions(list); all != nil {
		return all.Holds
	}
	return nil
}

// union returns what holds for the rows of both ranges.
func union(a, b pruning.Range) pruning.Range {
	nulls := a.HasNulls || b.HasNulls
	switch {
	case a.AllNull:
		a, b = b, a
		fallthrough
	case b.AllNull:
		a.HasNulls = true
		return a
	case !a.HasRange || !b.HasRange || a.Type != b.Type:
		return pruning.Range{HasNulls: nulls}
	}
	if segment.Compare(b.Min, a.Min) < 0 {
		a.Min = b.Min
	}
	if segment.Compare(b.Max, a.Max) > 0 {
		a.Max = b.Max
	}
	a.HasNulls = nulls
	return a
}
