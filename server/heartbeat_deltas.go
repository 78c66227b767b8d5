package server

import (
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// heartbeatDeltas delta-encodes heartbeats, because few of thousands of segment reports change from
// one heartbeat to the next. It is not safe for concurrent use.
type heartbeatDeltas struct {
	number uint64
	// sent holds the reports of the last heartbeat; known holds those the leader has acknowledged.
	sent, known map[string]*pb.SegmentReport
}

// encode removes from r the segment reports that the leader already has.
func (b *heartbeatDeltas) encode(r *pb.HeartbeatRequest) *pb.HeartbeatRequest {
	b.number++
	r.Number = b.number
	b.sent = make(map[string]*pb.SegmentReport, len(r.Segments))
	for _, s := range r.Segments {
		b.sent[s.Name] = s
	}
	// Until the response arrives, it is unknown whether the leader applied this heartbeat. If the
	// call fails, the next heartbeat must be complete: a delta could be applied to the wrong base.
	known := b.known
	b.known = nil
	if known == nil {
		return r
	}
	r.Continued = true
	all := r.Segments
	r.Segments = nil
	for _, s := range all {
		if old := known[s.Name]; old == nil || !proto.Equal(old, s) {
			r.Segments = append(r.Segments, s)
		}
	}
	for name := range known {
		if b.sent[name] == nil {
			r.Gone = append(r.Gone, name)
		}
	}
	return r
}

// acknowledge makes the last heartbeat the base of the next delta if the leader applied it.
func (b *heartbeatDeltas) acknowledge(heard uint64) {
	if heard == b.number {
		b.known = b.sent
	}
}
