package state

import (
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Held totals the segments assigned to an instance.
type Held struct {
	Consuming, Sealed int
	Bytes             int64
}

// Held returns an instance's totals for a table, or for all tables if tableID is 0. They are
// maintained incrementally, so that placement need not scan segments.
func (s *State) Held(tableID uint32, instance string) Held {
	h, _ := s.held.get(tableKey(tableID) + instance)
	return h
}

// Holds iterates over a table's totals per instance, in ID order.
func (s *State) Holds(tableID uint32) iter.Seq2[string, Held] {
	return func(yield func(string, Held) bool) {
		key := tableKey(tableID)
		for k, h := range s.held.all(key) {
			if !yield(k[len(key):], h) {
				return
			}
		}
	}
}

// Unsettled iterates over the segments that are moving, have no replica, or are served by only some
// of their replicas.
func (s *State) Unsettled() iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		for name := range s.unsettled.all("") {
			if seg := s.Segment(name); seg != nil && !yield(seg) {
				return
			}
		}
	}
}

// NumUnsettled returns how many Unsettled yields.
func (s *State) NumUnsettled() int { return s.unsettled.len() }

func isUnsettled(seg *pb.Segment) bool {
	return seg != nil && (len(seg.Leaving) > 0 || len(seg.Replicas) == 0 || len(seg.Serving) > 0 && len(seg.Serving) < len(seg.Replicas))
}

// count updates held and unsettled for a segment change. Either argument may be nil.
func (t *tx) count(old, next *pb.Segment) {
	if was, is := isUnsettled(old), isUnsettled(next); is && !was {
		t.unsettled.set(next.Name, struct{}{})
	} else if was && !is {
		t.unsettled.delete(old.Name)
	}
	if old != nil && next != nil && slices.Equal(old.Replicas, next.Replicas) && weigh(old) == weigh(next) {
		return
	}
	for _, id := range old.GetReplicas() {
		t.hold(old.TableId, id, weigh(old), -1)
	}
	for _, id := range next.GetReplicas() {
		t.hold(next.TableId, id, weigh(next), 1)
	}
}

func weigh(seg *pb.Segment) Held {
	if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		return Held{Consuming: 1}
	}
	return Held{Sealed: 1, Bytes: int64(seg.Bytes)}
}

func (h Held) plus(o Held, sign int) Held {
	return Held{h.Consuming + sign*o.Consuming, h.Sealed + sign*o.Sealed, h.Bytes + int64(sign)*o.Bytes}
}

func (s *State) hold(tableID uint32, instance string, h Held, sign int) {
	for _, key := range []string{tableKey(tableID) + instance, tableKey(0) + instance} {
		old, _ := s.held.get(key)
		if next := old.plus(h, sign); next != (Held{}) {
			s.held.set(key, next)
		} else {
			s.held.delete(key)
		}
	}
}

// buildIndexes builds the derived segment indexes after a snapshot is read.
func (s *State) buildIndexes() {
	if s.load != nil {
		s.segments.finish(s.load)
		s.load = nil
	}
	s.countAll()
}

// countAll computes held, unsettled and the file reference counts from all segments.
func (s *State) countAll() {
	sums := map[string]Held{}
	for seg := range s.Segments() {
		if seg.FileOf != "" {
			s.addFileRefs(fileID(seg.Uri), 1)
		}
		if isUnsettled(seg) {
			s.unsettled.set(seg.Name, struct{}{})
		}
		for _, id := range seg.Replicas {
			for _, table := range []uint32{seg.TableId, 0} {
				key := tableKey(table) + id
				sums[key] = sums[key].plus(weigh(seg), 1)
			}
		}
	}
	for key, h := range sums {
		s.held.set(key, h)
	}
}
