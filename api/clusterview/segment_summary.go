package clusterview

import (
	"math"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// Totals holds sums over the segments of a table.
type Totals struct {
	// Segments, Rows, LiveRows and Bytes cover the visible segments that have ended. LiveRows
	// excludes the rows that are marked as deleted.
	Segments, Rows, LiveRows, Bytes uint64
	// StagedBytes is the size of the segments whose load has not committed.
	StagedBytes uint64
}

// segmentNode is a subtree of segments.byPosition.
type segmentNode = treemap.Node[position, *pb.Segment]

// segmentSummary describes the segments of a segmentNode.
type segmentSummary struct {
	Totals
	hasConsuming, hasEnded        bool
	firstPartition, lastPartition uint32
	// changeIndex is the latest log index at which a segment became visible or was retired.
	changeIndex uint64
	// deleteIndex is the log index of the latest delete in a visible segment.
	deleteIndex uint64
	// endSeq is above the first and last row sequence number of each visible ingested segment.
	endSeq uint64
}

func summaryOf(n *segmentNode) *segmentSummary { return treemap.Summary(n, summarize) }

func summarize(n *segmentNode) *segmentSummary {
	s := &segmentSummary{firstPartition: math.MaxUint32}
	segs, children := treemap.Contents(n)
	for _, seg := range segs {
		s.merge(summarizeSegment(seg))
	}
	for _, child := range children {
		s.merge(*summaryOf(child))
	}
	return s
}

func summarizeSegment(seg *pb.Segment) segmentSummary {
	s := segmentSummary{firstPartition: seg.Partition, lastPartition: seg.Partition, changeIndex: max(seg.VisibleIndex, seg.RetiredIndex)}
	s.hasEnded = seg.Status == pb.SegmentStatus_SEGMENT_ENDED
	switch {
	case seg.RetiredMicros != 0:
		return s
	case seg.Staged:
		s.StagedBytes = seg.Bytes
		return s
	case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING:
		s.hasConsuming, s.endSeq = true, math.MaxUint64
	default:
		s.Totals = Totals{Segments: 1, Rows: seg.Rows, LiveRows: clusterstate.LiveRowCount(seg), Bytes: seg.Bytes}
		if seg.Load == 0 {
			s.endSeq = seg.FirstSeq + max(clusterstate.SeqCount(seg), 1)
		}
	}
	s.deleteIndex = clusterstate.DeleteIndex(seg)
	return s
}

func (s *segmentSummary) merge(o segmentSummary) {
	s.Segments += o.Segments
	s.Rows += o.Rows
	s.LiveRows += o.LiveRows
	s.Bytes += o.Bytes
	s.StagedBytes += o.StagedBytes
	s.hasConsuming, s.hasEnded = s.hasConsuming || o.hasConsuming, s.hasEnded || o.hasEnded
	s.firstPartition, s.lastPartition = min(s.firstPartition, o.firstPartition), max(s.lastPartition, o.lastPartition)
	s.changeIndex, s.deleteIndex, s.endSeq = max(s.changeIndex, o.changeIndex), max(s.deleteIndex, o.deleteIndex), max(s.endSeq, o.endSeq)
}

// visitSegments calls visit for the segments below n, which may be nil, in order. It omits the
// subtrees for which skip is true.
func visitSegments(n *segmentNode, skip func(*segmentSummary) bool, visit func(*pb.Segment)) {
	if n == nil || skip(summaryOf(n)) {
		return
	}
	segs, children := treemap.Contents(n)
	for _, seg := range segs {
		visit(seg)
	}
	for _, child := range children {
		visitSegments(child, skip, visit)
	}
}

// Totals returns the sums over t's segments. Its cost depends on the changes since the last call for
// another version of the table.
func (t *Table) Totals() Totals {
	if root := treemap.Root(t.segments.byPosition); root != nil {
		return summaryOf(root).Totals
	}
	return Totals{}
}

// ConsumingSegments returns the visible consuming segments by partition, without visiting all others.
func (t *Table) ConsumingSegments() (out []*pb.Segment) {
	visitSegments(treemap.Root(t.segments.byPosition), func(s *segmentSummary) bool { return !s.hasConsuming }, func(seg *pb.Segment) {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && clusterstate.Visible(seg) {
			out = append(out, seg)
		}
	})
	return out
}

// EndedSegments returns the segments of a partition that have ended and have no file yet, without visiting all others.
func (t *Table) EndedSegments(partition uint32) (out []*pb.Segment) {
	skip := func(s *segmentSummary) bool {
		return !s.hasEnded || partition < s.firstPartition || partition > s.lastPartition
	}
	visitSegments(treemap.Root(t.segments.byPosition), skip, func(seg *pb.Segment) {
		if seg.Status == pb.SegmentStatus_SEGMENT_ENDED && seg.Partition == partition {
			out = append(out, seg)
		}
	})
	return out
}
