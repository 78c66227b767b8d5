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
	slices.SortFunc(r.Segments, func(a, b *pb.SegmentReport) int { return strings.Compare(a.Name, b.Name) })
	if !r.Delta {
		return true
	}
	if last == nil || last.Incarnation != r.Incarnation || last.Number+1 != r.Number {
		return false
	}
	if len(r.Segments) == 0 && len(r.RemovedSegments) == 0 {
		r.Segments = last.Segments
		return true
	}
	changed := make(map[string]*pb.SegmentReport, len(r.Segments)+len(r.RemovedSegments)) // nil for a removed segment
	for _, name := range r.RemovedSegments {
		changed[name] = nil
	}
	for _, s := range r.Segments {
		changed[s.Name] = s
	}
	// The unchanged reports between two changes are copied as a block, without being visited.
	merged, rest := make([]*pb.SegmentReport, 0, len(last.Segments)+len(r.Segments)), last.Segments
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		i, found := findReport(rest, name)
		if merged, rest = append(merged, rest[:i]...), rest[i:]; found {
			rest = rest[1:]
		}
		if s := changed[name]; s != nil {
			merged = append(merged, s)
		}
	}
	r.Segments, r.RemovedSegments = append(merged, rest...), nil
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
			if at, found := findReport(full.Segments, name); found {
				heartbeats[i].Segments = append(heartbeats[i].Segments, full.Segments[at])
			}
		}
	}
}

func findReport(sorted []*pb.SegmentReport, name string) (int, bool) {
	return slices.BinarySearchFunc(sorted, name, func(s *pb.SegmentReport, name string) int { return strings.Compare(s.Name, name) })
}

// Report returns the instance's latest report on a segment, or nil.
func (o Observation) Report(segment string) *pb.SegmentReport {
	if i, found := findReport(o.Heartbeat.GetSegments(), segment); found {
		return o.Heartbeat.Segments[i]
	}
	return nil
}
