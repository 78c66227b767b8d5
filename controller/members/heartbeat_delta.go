package members

import (
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
)

// mergeHeartbeat turns a delta heartbeat r into a full one, by merging it in place with the segment
// reports of the previous heartbeat, last. The reports end up sorted by name. It returns false if r
// does not directly follow last.
func mergeHeartbeat(last, r *pb.HeartbeatRequest) bool {
	byName := func(a, b *pb.SegmentReport) int { return strings.Compare(a.Name, b.Name) }
	if !r.Delta {
		slices.SortFunc(r.Segments, byName)
		return true
	}
	if last == nil || last.Incarnation != r.Incarnation || last.Number+1 != r.Number {
		return false
	}
	if len(r.Segments) == 0 && len(r.RemovedSegments) == 0 {
		r.Segments = last.Segments
		return true
	}
	all := make(map[string]*pb.SegmentReport, len(last.Segments)+len(r.Segments))
	for _, s := range last.Segments {
		all[s.Name] = s
	}
	for _, name := range r.RemovedSegments {
		delete(all, name)
	}
	for _, s := range r.Segments {
		all[s.Name] = s
	}
	r.Segments, r.RemovedSegments = slices.SortedFunc(maps.Values(all), byName), nil
	return true
}

// selectReports replaces each merged heartbeat by a copy that has only the instance's state and the
// selected segment reports.
func selectReports(heartbeats []*pb.HeartbeatRequest, only *pb.ReportSelection) {
	wanted := map[string][]string{}
	for _, r := range only.Replicas {
		wanted[r.InstanceId] = append(wanted[r.InstanceId], r.Segment)
	}
	for i, full := range heartbeats {
		heartbeats[i] = &pb.HeartbeatRequest{InstanceId: full.InstanceId, Draining: full.Draining, Health: full.Health}
		for _, name := range wanted[full.InstanceId] {
			at, found := slices.BinarySearchFunc(full.Segments, name, func(s *pb.SegmentReport, name string) int { return strings.Compare(s.Name, name) })
			if found {
				heartbeats[i].Segments = append(heartbeats[i].Segments, full.Segments[at])
			}
		}
	}
}
