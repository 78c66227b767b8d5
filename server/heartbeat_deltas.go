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
func (d *heartbeatDeltas) encode(r *pb.HeartbeatRequest) *pb.HeartbeatRequest {
	d.number++
	r.Number = d.number
	d.sent = make(map[string]*pb.SegmentReport, len(r.Segments))
	for _, s := range r.Segments {
		d.sent[s.Name] = s
	}
	// Until the response arrives, it is unknown whether the leader applied this heartbeat. If the
	// call fails, the next heartbeat must be complete: a delta could be applied to the wrong base.
	known := d.known
	d.known = nil
	if known == nil {
		return r
	}
	r.Delta = true
	all := r.Segments
	r.Segments = nil
	for _, s := range all {
		if old := known[s.Name]; old == nil || !proto.Equal(old, s) {
			r.Segments = append(r.Segments, s)
		}
	}
	for name := range known {
		if d.sent[name] == nil {
			r.RemovedSegments = append(r.RemovedSegments, name)
		}
	}
	return r
}

// acknowledge makes the last heartbeat the base of the next delta if the leader applied it.
func (d *heartbeatDeltas) acknowledge(heard uint64) {
	if heard == d.number {
		d.known = d.sent
	}
}
