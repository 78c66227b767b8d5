package clusterstate

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// LastSequence returns the last segment sequence number that seg covers. A merged segment covers
// those of all its inputs.
func LastSequence(seg *pb.Segment) uint64 { return max(seg.GetSequence(), seg.GetLastSequence()) }

// SeqCount returns how many row sequence numbers seg covers, including purged and rolled-up rows.
func SeqCount(seg *pb.Segment) uint64 { return seg.GetRows() + seg.GetPurged() + seg.GetRolledUp() }
