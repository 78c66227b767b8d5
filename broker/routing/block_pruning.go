package routing

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/treemap"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/segment"
)

// pruner finds the segments of a listing that may match a leaf's filter. It descends only into the
// blocks whose merged statistics may match, so in a time-ordered table it checks a few dozen ranges per
// level of each partition's tree. The zero value is ready to use.
type pruner struct {
	// The pruner is at segs[at] of block, or at the whole block if at is -1.
	block *block
	segs  []*pb.Segment
	at    int
	// stats holds the decoded statistics of segs, or is nil until a column needs them.
	stats []*segment.Stats
	// dropped is the set of dropped columns, whose statistics the listing omits.
	dropped droppedColumns
	// ranges is the method value currentRange, which is stored to allocate it only once.
	ranges pruning.RangeFunc
}

// matches calls f for each segment that may match the leaf's filter and is not in a bucket of skip.
// Segments with statistics (sealed) come first, by partition and position, and consuming segments last.
// During a call for a sealed segment, p is at that segment.
func (p *pruner) matches(ctx *fn.Context, lst *listing, leaf *plan.Leaf, skip BucketSet, f func(seg *pb.Segment, sealed bool)) {
	if p.ranges == nil {
		p.ranges = p.currentRange
	}
	p.dropped = lst.dropped
	for _, part := range lst.partitions {
		if root := treemap.Root(part.sealed); root != nil && !skip.Has(part.bucket()) {
			p.descend(ctx, root, leaf, f)
		}
	}
	p.block, p.segs, p.stats = nil, nil, nil
	for _, seg := range treemap.All(lst.unsealed) {
		if !skip.Has(schema.BucketOfPartition(seg.Partition)) {
			f(seg, false)
		}
	}
}

func (p *pruner) descend(ctx *fn.Context, n *segmentNode, leaf *plan.Leaf, f func(seg *pb.Segment, sealed bool)) {
	segs, children := treemap.Contents(n)
	p.block, p.segs, p.stats, p.at = blockOf(n, p.dropped), segs, nil, -1
	if !pruning.CanMatch(ctx, leaf, p.ranges) {
		return
	}
	for i, seg := range segs {
		if p.at = i; pruning.CanMatch(ctx, leaf, p.ranges) {
			f(seg, true)
		}
	}
	for _, child := range children {
		p.descend(ctx, child, leaf, f)
	}
}

// currentRange returns a column's range in the block or segment that p is at.
func (p *pruner) currentRange(c *plan.LeafCol) pruning.Range {
	if c.ID == 0 || p.dropped.has(c.ID) { // a query of the past can read a dropped column
		return pruning.Unbounded
	}
	if p.at >= 0 {
		return p.segmentColumn(c.ID).rangeOf(c)
	}
	merged := p.block.column(c.ID)
	switch {
	case c.Missing != "" && (merged == nil || merged.segments < p.block.segments):
		return pruning.Unbounded // the merged ranges take an absent column for NULL
	case merged == nil:
		return pruning.Range{HasNulls: true, AllNull: true}
	}
	return merged.known
}

// segmentColumn returns a column's statistics in the segment that p is at.
func (p *pruner) segmentColumn(id uint32) *segmentColumn {
	c := p.block.column(id)
	if c == nil {
		return &absentColumn
	}
	each := c.bySegment.Load()
	if each == nil {
		for _, seg := range p.segs[len(p.stats):] {
			p.stats = append(p.stats, statsOf(seg))
		}
		each = decodeColumn(p.stats, id)
		c.bySegment.Store(each)
	}
	return &(*each)[p.at]
}

// segmentColumn is the compact form of a column's statistics in one segment.
type segmentColumn struct {
	// bounds holds the minimum at index at, followed by the maximum. It is nil if they are unknown.
	bounds                     *column.Vector
	at                         int32
	present, hasNulls, allNull bool
	partitions                 *segment.Partitions
	holds                      func(column.Value) bool
}

var absentColumn segmentColumn

// decodeColumn returns the statistics of a column in each of segs.
func decodeColumn(segs []*segment.Stats, id uint32) *[]segmentColumn {
	out := make([]segmentColumn, len(segs))
	var bounds *column.Vector
	for i, stats := range segs {
		c := stats.Column(id)
		if c == nil {
			continue
		}
		out[i] = segmentColumn{present: true, hasNulls: c.Nulls > 0, allNull: c.Nulls >= stats.NumDocs, partitions: c.Partitions, holds: c.Holds}
		if !c.HasRange {
			continue
		}
		if bounds == nil || bounds.Type != c.Type {
			bounds = column.New(c.Type, 2*(len(segs)-i))
		}
		out[i].bounds, out[i].at = bounds, int32(bounds.N)
		bounds.Append(c.Min)
		bounds.Append(c.Max)
	}
	return &out
}

// rangeOf is the equivalent of pruning.StatsRanges.
func (s *segmentColumn) rangeOf(c *plan.LeafCol) pruning.Range {
	if !s.present {
		return pruning.Range{HasNulls: true, AllNull: c.Missing == ""}
	}
	r := pruning.Range{HasNulls: s.hasNulls, AllNull: s.allNull, Holds: s.holds}
	if s.bounds != nil {
		r.Type, r.HasRange, r.Min, r.Max = s.bounds.Type, true, s.bounds.Value(int(s.at)), s.bounds.Value(int(s.at)+1)
	}
	return r
}

// segmentNode is a subtree of partition.sealed.
type segmentNode = treemap.Node[position, *pb.Segment]

// block holds the merged statistics of the segments of a segmentNode. The node owns it, so it is freed
// with the last listing that has these segments.
type block struct {
	segments int
	rows     float64
	columns  []*blockColumn // sorted by ID
}

// blockColumn holds the merged statistics of one column.
type blockColumn struct {
	id         uint32
	segments   int // number of segments that have the column
	known      pruning.Range
	partitions *segment.Partitions // nil unless all of these segments have consistent partition metadata
	values     valueSample
	// bySegment is set, in the block of a tree's leaf, once a query has needed the column's range in
	// single segments.
	bySegment atomic.Pointer[[]segmentColumn]
}

// block returns the merged statistics of p's sealed segments, or nil if there are none.
func (p *partition) block(dropped droppedColumns) *block {
	if root := treemap.Root(p.sealed); root != nil {
		return blockOf(root, dropped)
	}
	return nil
}

// blockOf returns the merged statistics of n. All listings that share a node have the same dropped columns.
func blockOf(n *segmentNode, dropped droppedColumns) *block {
	return treemap.Summary(n, func(n *segmentNode) *block { return newBlock(n, dropped) })
}

func newBlock(n *segmentNode, dropped droppedColumns) *block {
	b := &block{}
	segs, children := treemap.Contents(n)
	for _, seg := range segs {
		b.addSegment(statsOf(seg), dropped)
	}
	for _, child := range children {
		other := blockOf(child, dropped)
		b.segments, b.rows = b.segments+other.segments, b.rows+other.rows
		for _, c := range other.columns {
			b.ensureColumn(c.id).merge(c)
		}
	}
	for _, c := range b.columns {
		c.values.compact()
		c.known.HasNulls = c.known.HasNulls || c.segments < b.segments
		if c.known.Holds = nil; c.partitions != nil {
			c.known.Holds = c.partitions.MayContain
		}
	}
	return b
}

func (b *block) addSegment(stats *segment.Stats, dropped droppedColumns) {
	b.segments++
	b.rows += float64(stats.NumDocs)
	ranges, col := pruning.StatsRanges(stats), &plan.LeafCol{}
	for i := range stats.Columns {
		c := &stats.Columns[i]
		if dropped.has(c.ID) {
			continue
		}
		col.ID = c.ID
		merged := b.ensureColumn(c.ID)
		merged.widen(1, ranges(col), c.Partitions)
		merged.values.add(c, float64(stats.NumDocs-min(c.Nulls, stats.NumDocs)))
	}
}

func (b *block) findColumn(id uint32) (i int, found bool) {
	return slices.BinarySearchFunc(b.columns, id, func(c *blockColumn, id uint32) int { return cmp.Compare(c.id, id) })
}

// column returns the statistics of a column, or nil if no segment has it.
func (b *block) column(id uint32) *blockColumn {
	if i, found := b.findColumn(id); found {
		return b.columns[i]
	}
	return nil
}

func (b *block) ensureColumn(id uint32) *blockColumn {
	i, found := b.findColumn(id)
	if !found {
		b.columns = slices.Insert(b.columns, i, &blockColumn{id: id})
	}
	return b.columns[i]
}

func (c *blockColumn) merge(other *blockColumn) {
	c.widen(other.segments, other.known, other.partitions)
	c.values.merge(&other.values)
}

// widen extends c by the range and partitions of some more segments.
func (c *blockColumn) widen(segments int, r pruning.Range, partitions *segment.Partitions) {
	if c.segments > 0 {
		r, partitions = union(c.known, r), segment.UnionPartitions([]*segment.Partitions{c.partitions, partitions})
	}
	c.segments, c.known, c.partitions = c.segments+segments, r, partitions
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
