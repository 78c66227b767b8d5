package server

import (
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// beats shortens heartbeats: of thousands of segments few are reported otherwise than a
// second ago. It belongs to one goroutine.
type beats struct {
	number uint64
	// sent are the reports of the last heartbeat, known those that the leader has.
	sent, known map[string]*pb.SegmentReport
}

// shorten leaves out of a heartbeat what the leader knows.
func (b *beats) shorten(r *pb.HeartbeatRequest) *pb.HeartbeatRequest {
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

// answered notes which heartbeat the leader can continue.
func (b *beats) answered(heard uint64) {
	if heard == b.number {
		b.known = b.sent
	}
}
