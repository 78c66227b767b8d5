package server

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// acquireWithSuccessors retains a fragment's segments. If a segment that the broker believes to be
// consuming has ended here, its successors are included, because the query would otherwise miss
// rows that earlier queries saw. If a segment that the broker knows as ended is still consuming
// here, the call waits for it.
func (s *execService) acquireWithSuccessors(ctx context.Context, f *plan.Fragment) ([]segment.Segment, error) {
	names, open := f.Segments, f.Consuming
	if f.Version == 2 {
		open = names // version 2 does not list consuming segments
	}
	for {
		segs, err := s.acquire(ctx, names, open)
		if err != nil {
			return nil, err
		}
		more := s.missingSuccessors(f.Consuming, names)
		if more == nil {
			return segs, nil
		}
		releaseAll(segs) // a consuming snapshot may overlap its successors
		names, open = append(slices.Clip(names), more...), append(slices.Clip(open), more...)
	}
}

// missingSuccessors returns the successors of the consuming segments that are not in names.
func (s *execService) missingSuccessors(consuming, names []string) (more []string) {
	for _, name := range consuming {
		for next := s.successorName(name); next != ""; next = s.successorName(next) {
			if !slices.Contains(names, next) {
				more = append(more, next)
			}
		}
	}
	return more
}

// successorName returns the segment after an ended one, or "" if the segment is still consuming or
// is the last. It also returns a successor on another server, so that the broker learns that this
// replica is incomplete.
func (s *execService) successorName(name string) string {
	h := s.segments.get(name)
	if h == nil {
		return ""
	}
	sealed, next := h.successor()
	if !sealed || next != "" {
		return next
	}
	if seg := s.env.view.State().Segment(h.tableID, name); seg != nil && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		return s.nextKnownSegment(seg)
	}
	return ""
}

// nextKnownSegment returns the first segment after seg in this server's view, which omits some
// segments of other servers.
func (s *execService) nextKnownSegment(seg *pb.Segment) string {
	t := s.env.view.State().Tables[seg.TableId]
	if t == nil {
		return ""
	}
	for x := range t.From(seg.Partition, seg.Sequence+1) {
		if x.Load == seg.Load {
			return x.Name
		}
	}
	return ""
}

// successor reports whether the segment is sealed, and returns the name of its local successor if
// known.
func (h *handle) successor() (sealed bool, next string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.file != nil || h.remote != nil || h.view != nil, h.next
}

// successor returns the partition's next segment, or nil if the view has none.
func (s *tableSet) successor(seg *pb.Segment) *pb.Segment { return s.neighbor(seg, seg.Sequence+1) }

// predecessor returns the partition's previous segment, or nil if the view has none.
func (s *tableSet) predecessor(seg *pb.Segment) *pb.Segment { return s.neighbor(seg, seg.Sequence-1) }

func (s *tableSet) neighbor(seg *pb.Segment, sequence uint64) *pb.Segment {
	t := s.env.view.State().Tables[seg.TableId]
	if t == nil {
		return nil
	}
	for x := range t.From(seg.Partition, sequence) {
		if x.Sequence != sequence {
			return nil
		}
		if x.Load == seg.Load {
			return x
		}
	}
	return nil
}

// nameIfAssigned returns the name of seg if it is assigned to this server, and "" otherwise.
func (s *tableSet) nameIfAssigned(seg *pb.Segment) string {
	if seg == nil || !s.env.assigned(seg) {
		return ""
	}
	return seg.Name
}
