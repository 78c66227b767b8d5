package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// LastSequence returns the last segment sequence number that seg covers. A merged segment covers
// those of all its inputs.
func LastSequence(seg *pb.Segment) uint64 { return max(seg.GetSequence(), seg.GetLastSequence()) }

// SeqCount returns the length of the range of row sequence numbers that seg covers. The range can
// exceed the row count, because it still includes the rows that a purge or a rollup has removed.
func SeqCount(seg *pb.Segment) uint64 { return seg.GetRows() + seg.GetPurged() + seg.GetRolledUp() }

// SplitEndReason is the pb.Segment.EndReason of the two segments that replace one that was too large for a server.
const SplitEndReason = "split"

// CanSplit reports whether the controller has ended seg without knowing its size, and no server has built it yet.
func CanSplit(seg *pb.Segment) bool {
	return seg.GetStatus() == pb.SegmentStatus_SEGMENT_ENDED && seg.SpareSequences > 0
}
