package clusterview

import (
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Past is a table as of an earlier log index, with the segments that were visible then.
type Past struct {
	*Table
	// Cut maps each partition whose segments may contain later rows to the first sequence number to
	// exclude.
	Cut map[uint32]uint64
	// DeleteIndex is the log index of the last delete at or before the requested index, or 0.
	DeleteIndex uint64
}

// History returns the oldest readable point of the table, or nil if nothing has expired.
func (t *Table) History() *pb.TableHistory {
	if t == nil {
		return nil
	}
	return t.history
}

// AsOf returns the table as of a log index. ends holds the exclusive end sequence number of each
// ordered partition. The caller must check that History covers index.
func (t *Table) AsOf(index uint64, ends map[uint32]uint64) *Past {
	out := *t
	p := &Past{Table: &out, Cut: map[uint32]uint64{}}
	for _, seg := range t.Segments {
		if !wasVisible(seg, index, ends) {
			out.segments.put(seg, true)
			continue
		}
		for _, d := range seg.Dead {
			if d.Index <= index {
				p.DeleteIndex = max(p.DeleteIndex, d.Index)
			}
		}
		if end, ok := ends[seg.Partition]; ok && seg.Load == 0 && (seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || seg.FirstSeq+clusterstate.SeqCount(seg) > end) {
			p.Cut[seg.Partition] = end
		}
		if seg.RetiredMicros != 0 {
			seg = proto.Clone(seg).(*pb.Segment)
			seg.RetiredMicros, seg.RetiredIndex = 0, 0
			out.segments.put(seg, false)
		}
	}
	return p
}

// wasVisible reports whether seg was visible at the given log index. A segment of an ordered
// partition (one in ends) is judged by its first row's sequence number instead, because a server
// may have served its rows before the broker learned of the segment.
func wasVisible(seg *pb.Segment, index uint64, ends map[uint32]uint64) bool {
	if seg.Staged || seg.RetiredMicros != 0 && seg.RetiredIndex <= index {
		return false
	}
	if end, ok := ends[seg.Partition]; ok && seg.Load == 0 {
		return seg.FirstSeq < end
	}
	return seg.VisibleIndex <= index
}

// Only returns a copy of s whose only table is t.
func (s *State) Only(id uint32, t *Table) *State {
	out := *s
	out.Tables = map[uint32]*Table{id: t}
	return &out
}
