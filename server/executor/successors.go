package executor

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// acquireWithSuccessors pins a fragment's segments. If the broker believes that a segment is
// consuming but it has ended here, the partition's later segments are included, because the query
// would otherwise miss rows that earlier queries saw. If the broker knows that a segment has ended
// but it is still consuming here, the call waits for it to end.
func (s *Service) acquireWithSuccessors(ctx context.Context, f *plan.Fragment) ([]segment.Segment, error) {
	names, open := f.Segments, f.Consuming
	for {
		segs, err := s.acquire(ctx, f, names, open)
		if err != nil {
			return nil, err
		}
		more := s.missingSuccessors(f.Consuming, names)
		if more == nil {
			return segs, nil
		}
		// Reacquire all segments together. A snapshot taken while a segment was still consuming may
		// contain rows that have since moved to its successor.
		segstore.ReleaseAll(segs)
		names, open = append(slices.Clip(names), more...), append(slices.Clip(open), more...)
	}
}

// missingSuccessors returns the segments that follow the given consuming segments in their
// partitions and are not already listed in names.
func (s *Service) missingSuccessors(consuming, names []string) (more []string) {
	for _, name := range consuming {
		for next := s.successorName(name); next != ""; next = s.successorName(next) {
			if !slices.Contains(names, next) {
				more = append(more, next)
			}
		}
	}
	return more
}

// successorName returns the name of the next segment in the same partition, or "" if the given
// segment is still consuming or is the last. It does so even if the next segment is on another
// server, so that the broker learns that this replica is incomplete.
func (s *Service) successorName(name string) string {
	h := s.segments.Get(name)
	if h == nil {
		return ""
	}
	sealed, next := h.Successor()
	if !sealed || next != "" {
		return next
	}
	if seg := s.env.View.State().Segment(h.TableID, name); seg != nil && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		return s.nextKnownSegment(seg)
	}
	return ""
}

// nextKnownSegment returns the first segment after seg in this server's view, which omits some
// segments of other servers.
func (s *Service) nextKnownSegment(seg *pb.Segment) string {
	t := s.env.View.State().Tables[seg.TableId]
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
