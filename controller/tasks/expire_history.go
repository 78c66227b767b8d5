package tasks

import (
	"encoding/json"
	"strconv"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The expiry task removes the expired rows of a temporal table once per horizon. It rewrites all
// segments in one subtask, because a row can supersede rows in any other segment.

func init() {
	Add(&Type{Name: schema.TaskForget, Plan: planExpiry, Always: func(s *Scope) bool { return s.Table.GetHorizon() != nil }})
	Add(&Type{Name: schema.TaskErase, Urgent: true}) // planned per request, from its predicate
}

func planExpiry(s *Scope) ([]Subtask, error) {
	h := s.Table.GetHorizon()
	was, next := s.Table.TaskMarks[schema.TaskForget], strconv.FormatUint(h.GetNumber(), 10)
	if h == nil || was == next {
		return nil, nil
	}
	segs, waits := DurablePrefix(s.State, s.Table.Id, h.Written)
	if waits != nil || len(segs) == 0 {
		return nil, nil // retried in a later pass
	}
	u := SingleSubtask(s.Table.Id, segs, nil)
	u.Marks = []Mark{{Table: s.Table.Id, Type: schema.TaskForget, Value: next, Was: was}}
	return []Subtask{u}, nil
}

// DurablePrefix returns the leading durable segments of a temporal table, which must cover the
// first written rows. If they do not, waits is the first segment still to be uploaded. Later
// durable segments are included because a removal records a digest of all rows below some sequence
// number, which must never decrease.
func DurablePrefix(st *state.State, table uint32, written uint64) (segs []*pb.Segment, waits *pb.Segment) {
	for seg := range st.PartitionSegments(table, clusterstate.WritePartition) {
		switch {
		case !clusterstate.Visible(seg):
		case seg.Status != pb.SegmentStatus_SEGMENT_DURABLE && seg.FirstSeq >= written:
			return segs, nil
		case seg.Status != pb.SegmentStatus_SEGMENT_DURABLE:
			return nil, seg
		case clusterstate.SeqCount(seg) > 0:
			segs = append(segs, seg)
		}
	}
	return segs, nil
}

// SingleSubtask returns one subtask that replaces all of segs atomically.
func SingleSubtask(table uint32, segs []*pb.Segment, settings json.RawMessage) Subtask {
	u := Subtask{Table: table, Settings: settings}
	for _, seg := range segs {
		u.Replaces, u.Rows, u.Bytes = append(u.Replaces, seg.Name), u.Rows+seg.Rows, u.Bytes+seg.Bytes
	}
	return u
}
