package feed

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/peer"
)

// isFeeder reports whether this server should read the table's stream, and whether the table is
// paused. A server that cannot read or commit defers to a healthy one. For a paused table, one
// server is still chosen, so that it can report the offsets.
func (fd *Feed) isFeeder() (feeds, paused bool) {
	t := fd.state()
	if t == nil || fd.env.Draining.Load() {
		return false, false
	}
	if paused = t.Pause() != nil; paused || !fd.sharesStream() {
		return fd.isElected(t.Bucket(0).Segment()), paused
	}
	return slices.Contains(fd.bucketHolders(), fd.env.Instance.Id) && !(fd.impaired() && fd.leases.hasHealthyPeer()), false
}

// isElected reports whether this server is the highest-priority replica of seg that is able to read
// the table's stream.
func (fd *Feed) isElected(seg *pb.Segment) bool {
	if !slices.Contains(seg.GetReplicas(), fd.env.Instance.Id) {
		return false
	}
	order, instances := feedOrder(seg), fd.env.View.State().Instances
	before := slices.Index(order, fd.env.Instance.Id)
	canFeed := func(id string) bool { return fd.Ctx.Err() != nil || fd.svc.PeerCanFeed(instances[id], seg) }
	return !slices.ContainsFunc(order[:before], canFeed) && !(fd.groupImpaired() && slices.ContainsFunc(order[before+1:], canFeed))
}

// groupImpaired reports whether fd or another feed of its commit group is impaired. The first feed's election decides for
// all of them, and one that cannot read holds up the others.
func (fd *Feed) groupImpaired() bool {
	return fd.impaired() || slices.ContainsFunc(fd.commitGroup(), (*Feed).impaired)
}

// feedOrder returns a segment's replicas in order of priority for reading the table's stream.
// Serving replicas come first.
func feedOrder(seg *pb.Segment) []string {
	serves := func(id string) bool { return slices.Contains(seg.Serving, id) }
	first := slices.DeleteFunc(slices.Clone(seg.Replicas), func(id string) bool { return !serves(id) })
	return append(first, slices.DeleteFunc(slices.Clone(seg.Replicas), serves)...)
}

// PeerCanFeed reports whether another server is reachable and has not lost contact with the table's
// stream.
func (s *Service) PeerCanFeed(in *pb.Instance, seg *pb.Segment) bool {
	if in == nil || in.GrpcAddr == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(s.env.Ctx, probeTimeout)
	defer cancel()
	r := &pb.CopySegmentRequest{ProtocolVersion: api.ProtocolVersion, TableId: seg.TableId, Segment: seg.Name, Probe: true, CheckStream: true}
	err := s.peers.CopyFrom(ctx, in, r, func(r *peer.CopyReader) error {
		_, err := r.Next()
		return err
	})
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return false
	}
	return ctx.Err() == nil
}
