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

// blockSegments is the maximum number of segments per block. In a time-ordered table, most blocks
// are pruned as a whole.
const blockSegments = 32

// block is a group of adjacent segments with their merged statistics. Pruning checks blocks before
// it checks individual segments.
type block struct {
	segs []listedSegment
	rows int64
	// ranges returns a column's min/max range over the whole block. The segments' statistics are
	// merged on the first call.
	ranges pruning.RangeFunc
}

// blockColumn is the min/max range of one column over all segments of a block.
type blockColumn struct {
	id    uint32
	known pruning.Range
}

// newBlocks groups sealed segments into blocks that do not span partitions. It reuses the unchanged
// blocks of old.
func newBlocks(segs []listedSegment, old *listing) (out []*block) {
	// Index the previous listing's blocks by their first segment, so that unchanged blocks can be
	// reused.
	known := map[*segment.Stats]*block{}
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

// newBlock returns a block for segs. was is the corresponding block of the previous table version,
// or nil. Its merged statistics are reused if it has the same segments.
func newBlock(segs []listedSegment, was *block) *block {
	if was != nil && slices.EqualFunc(segs, was.segs, func(a, b listedSegment) bool { return a.stats == b.stats }) {
		return &block{segs, was.rows, was.ranges}
	}
	columns := sync.OnceValue(func() []blockColumn { return mergeRanges(segs) })
	rows := int64(0)
	for i := range segs {
		rows += int64(segs[i].seg.Rows)
	}
	return &block{segs, rows, func(c *plan.LeafCol) pruning.Range {
		if c.ID == 0 || c.Missing != "" { // the merged ranges take an absent column for NULL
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

// mergeRanges merges the segments' ranges for each column, sorted by column ID.
func mergeRanges(segs []listedSegment) []blockColumn {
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
			r.Holds = partitionFilter(segs, id)
		}
		out[n] = blockColumn{id, r}
	}
	return out
}

// partitionFilter returns a function that reports whether any of segs can contain a value of column
// id, according to the segments' partition metadata. It returns nil if that metadata is missing or
// inconsistent.
func partitionFilter(segs []listedSegment, id uint32) func(column.Value) bool {
	list := make([]*segment.Partitions, len(segs))
	for i := range segs {
		if c := segs[i].stats.Column(id); c != nil {
			list[i] = c.Partitions
		}
	}
	if all := segment.UnionPartitions(list); all != nil {
		return all.MayContain
	}
	return nil
}

// union returns a range that covers a and b.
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
