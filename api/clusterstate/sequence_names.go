package clusterstate

import "github.com/alluviumdb/alluvium/api/pb"

// HadName reports whether a sequence had its current name at a time in Unix microseconds. If so, the name means the
// same sequence now as it did in an expression that was stored then. seq may be nil.
func HadName(seq *pb.SQLObject, micros int64) bool {
	for gaps := seq.GetNameGapsMicros(); len(gaps) >= 2; gaps = gaps[2:] {
		if gaps[0] <= micros && micros < gaps[1] {
			return false
		}
	}
	return seq != nil && seq.CreatedMicros <= micros
}
