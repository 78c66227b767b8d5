package tasks

import (
	"encoding/json"
	"strconv"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The expiry task removes the expired rows of a temporal table each time the table's horizon, the
// start of its retained history, advances. It rewrites all segments of a bucket (a hash partition
// of the keys) in one subtask, because a row can supersede rows in any of those segments.

func init() {
	Add(&Type{Name: schema.TaskExpireHistory, Plan: planExpiry, Always: func(s *Scope) bool { return s.Table.GetHorizon() != nil }})
	// This type has no Plan function, because each ERASE plans its own subtasks from its predicate.
	Add(&Type{Name: schema.TaskErase, Urgent: true})
}

func planExpiry(s *Scope) ([]Subtask, error) {
	ready, _ := PendingExpiry(s.State, s.Table) // buckets that are not ready are retried in a later pass
	return ready, nil
}

// PendingExpiry examines the buckets whose expired rows have not been removed yet. It returns a
// subtask for each bucket that can be rewritten now. For each remaining bucket, it returns a
// segment that must first reach the deep store.
func PendingExpiry(st *state.State, tab *pb.Table) (ready []Subtask, awaited []*pb.Segment) {
	h := tab.GetHorizon()
	if h == nil {
		return nil, nil
	}
	ends := clusterstate.BucketEnds{First: h.Written, Others: h.OtherWritten}
	for b := range clusterstate.Buckets(tab) {
		mark := Watermark{Table: tab.Id, Type: expiryWatermarkKey(b), Value: strconv.FormatUint(h.Number, 10)}
		if mark.Expected = tab.TaskWatermarks[mark.Type]; mark.Expected == mark.Value {
			continue
		}
		if segs, waits := durablePrefix(st, tab.Id, b, ends.Of(b)); waits != nil {
			awaited = append(awaited, waits)
		} else if len(segs) > 0 {
			s := SingleSubtask(tab.Id, segs, nil)
			s.Watermarks = []Watermark{mark}
			ready = append(ready, s)
		}
	}
	return ready, awaited
}

// expiryWatermarkKey returns the key in Table.TaskWatermarks under which the history expiry task
// records its progress for one bucket (hash partition) of a temporal table.
func expiryWatermarkKey(b schema.Bucket) string {
	if b == 0 {
		return schema.TaskExpireHistory
	}
	return schema.TaskExpireHistory + "." + strconv.Itoa(int(b))
}

// durablePrefix returns the segments of a bucket (hash partition of a temporal table), up to the
// first one that is not in the deep store. The result must cover all row sequence numbers below
// written. If it would not, durablePrefix returns only waits, the segment whose upload the caller
// must wait for.
//
// Uploaded segments beyond written are included too. Whenever history is removed, the commit log
// records a digest of all rows below some sequence number, and that number must never decrease.
func durablePrefix(st *state.State, table uint32, b schema.Bucket, written uint64) (segs []*pb.Segment, waits *pb.Segment) {
	for seg := range st.PartitionSegments(table, clusterstate.BucketPartition(st.Table(table), b)) {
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
	s := Subtask{Table: table, Settings: settings}
	for _, seg := range segs {
		s.Replaces, s.Rows, s.Bytes = append(s.Replaces, seg.Name), s.Rows+seg.Rows, s.Bytes+seg.Bytes
	}
	return s
}
