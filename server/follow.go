package server

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// acquireAll retains the segments of a fragment. Where one that the broker knows
// as consuming has ended here, those that followed it belong to the answer: the
// broker's state is a moment old, and rows that another query has seen would be
// missing. Where one that the broker knows as ended still consumes here, its last
// rows are on their way: another replica has fixed the end.
func (s *Server) acquireAll(ctx context.Context, f *plan.Fragment) ([]segment.Segment, error) {
	names, open := f.Segments, f.Consuming
	if f.Version == 2 {
		open = names // it does not tell which consume
	}
	for {
		segs, err := s.acquire(ctx, names, open)
		if err != nil {
			return nil, err
		}
		more := s.followers(f.Consuming, names)
		if more == nil {
			return segs, nil
		}
		releaseAll(segs) // what was consuming then may have had rows of its followers
		names, open = append(slices.Clip(names), more...), append(slices.Clip(open), more...)
	}
}

// followers returns the segments here that followed consuming ones and are not
// among names.
func (s *Server) followers(consuming, names []string) (more []string) {
	for _, name := range consuming {
		for next := s.follower(name); next != ""; next = s.follower(next) {
			if !slices.Contains(names, next) {
				more = append(more, next)
			}
		}
	}
	return more
}

// follower returns the segment that takes the rows behind an ended one, "" if it
// still consumes or nothing follows. One that is elsewhere is named as well: the broker
// must hear that this server has not all of the partition.
func (s *Server) follower(name string) string {
	h := s.set.get(name)
	if h == nil {
		return ""
	}
	sealed, next := h.followed()
	if !sealed || next != "" {
		return next
	}
	if seg := s.view.State().Segment(h.tableID, name); seg != nil && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		return s.goesOn(seg)
	}
	return ""
}

// goesOn returns the name of the first segment behind an ended one that this server
// knows of: it is not told of all that others hold.
func (s *Server) goesOn(seg *pb.Segment) string {
	t := s.view.State().Tables[seg.TableId]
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

// followed tells whether the rows are fixed, and which segment took the next.
func (h *holder) followed() (sealed bool, next string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.file != nil || h.remote != nil || h.view != nil, h.next
}

// successor returns the segment of the partition that follows an ended one, nil
// while the state has none.
func (s *Server) successor(seg *pb.Segment) *pb.Segment { return s.neighbour(seg, seg.Sequence+1) }

// predecessor returns the segment of the partition before one, nil if it has none
// any more.
func (s *Server) predecessor(seg *pb.Segment) *pb.Segment { return s.neighbour(seg, seg.Sequence-1) }

func (s *Server) neighbour(seg *pb.Segment, sequence uint64) *pb.Segment {
	t := s.view.State().Tables[seg.TableId]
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
