package clusterstate

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// WithMissingStream returns a table's stream ends after the finding that the stream with the given fingerprint does
// not exist, and reports whether they have changed. It does not modify ends.
//
// The ends of other streams stay, because the finding may predate a change of the topic. So does an end that has its
// stream's ID: a stale Kafka broker can report an existing topic as missing, and a recreated topic gets another ID.
func WithMissingStream(ends []*pb.StreamEnd, fingerprint uint64) (_ []*pb.StreamEnd, changed bool) {
	isSame := func(end *pb.StreamEnd) bool { return end.Fingerprint == fingerprint }
	if i := slices.IndexFunc(ends, isSame); i >= 0 && (ends[i].Stream != "" || len(ends[i].Offsets) == 0) {
		return ends, false
	}
	return append(slices.DeleteFunc(slices.Clone(ends), isSame), &pb.StreamEnd{Fingerprint: fingerprint}), true
}
