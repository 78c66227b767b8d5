package members

import (
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// segmentReports holds an instance's latest report on each segment. It is a persistent map, so a delta
// costs time in proportion to its size, and readers need no lock.
type segmentReports = treemap.Map[segmentName, *pb.SegmentReport]

type segmentName string

// Compare implements treemap.Key.
func (n segmentName) Compare(o segmentName) int { return strings.Compare(string(n), string(o)) }

// mergeHeartbeat returns the segment reports as of heartbeat r, given the previous heartbeat, last, and
// the reports as of that one. ok is false if r is a delta that does not directly follow last.
func mergeHeartbeat(last *pb.HeartbeatRequest, known segmentReports, r *pb.HeartbeatRequest) (_ segmentReports, ok bool) {
	sameProcess := last != nil && last.Incarnation == r.Incarnation
	if !r.Delta || !sameProcess {
		known = segmentReports{}
	}
	if r.Delta && (!sameProcess || last.Number+1 != r.Number) {
		return known, false
	}
	for _, name := range r.RemovedSegments {
		known = treemap.Delete(known, segmentName(name))
	}
	return withReports(known, r.Segments), true
}

func withReports(known segmentReports, reports []*pb.SegmentReport) segmentReports {
	for _, s := range reports {
		known = treemap.Set(known, segmentName(s.Name), s)
	}
	return known
}

// selectReports replaces each heartbeat by a copy that has only the instance's state and the selected
// segment reports.
func selectReports(heartbeats []*pb.HeartbeatRequest, observed map[string]Observation, only *pb.ReportSelection) {
	selected := map[string][]*pb.SegmentReport{}
	for _, r := range only.Replicas {
		if report := observed[r.InstanceId].Report(r.Segment); report != nil {
			selected[r.InstanceId] = append(selected[r.InstanceId], report)
		}
	}
	for i, full := range heartbeats {
		heartbeats[i] = &pb.HeartbeatRequest{InstanceId: full.InstanceId, Draining: full.Draining, Health: full.Health, Segments: selected[full.InstanceId]}
	}
}

// Report returns the instance's latest report on a segment, or nil. On a follower, it knows only the
// segments that were passed to Tracker.ObserveSegments.
func (o Observation) Report(segment string) *pb.SegmentReport {
	report, _ := treemap.Get(o.reports, segmentName(segment))
	return report
}

// WithReports returns a copy of o that also has the given reports.
func (o Observation) WithReports(reports []*pb.SegmentReport) Observation {
	o.reports = withReports(o.reports, reports)
	return o
}
