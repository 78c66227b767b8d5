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
