package liveness

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// UnsealedReports groups the reports of live instances by segment, omitting sealed segments.
func UnsealedReports(observed map[string]Observation) map[string][]ObservedReport {
	out := map[string][]ObservedReport{}
	for id, o := range observed {
		if !o.Alive {
			continue
		}
		for _, s := range o.Beat.GetSegments() {
			if s.State != "ONLINE" {
				out[s.Name] = append(out[s.Name], ObservedReport{id, s})
			}
		}
	}
	return out
}

// ObservedReport is one instance's report on one segment.
type ObservedReport struct {
	Instance string
	Report   *pb.SegmentReport
}

// ReportsOf groups the reports of live instances by segment name.
func ReportsOf(observed map[string]Observation) map[string][]ObservedReport {
	out := map[string][]ObservedReport{}
	for id, o := range observed {
		if !o.Alive {
			continue
		}
		for _, s := range o.Beat.GetSegments() {
			out[s.Name] = append(out[s.Name], ObservedReport{id, s})
		}
	}
	return out
}

// ReportsAbout is ReportsOf for some segments.
func ReportsAbout(observed map[string]Observation, segs []*pb.Segment) map[string][]ObservedReport {
	out := make(map[string][]ObservedReport, len(segs))
	for _, s := range segs {
		out[s.Name] = nil
	}
	for id, o := range observed {
		if !o.Alive {
			continue
		}
		for _, s := range o.Beat.GetSegments() {
			if list, wanted := out[s.Name]; wanted {
				out[s.Name] = append(list, ObservedReport{id, s})
			}
		}
	}
	return out
}

// ConsumersOf returns what live servers report of a table's consuming
// partitions, by partition, with the server.
func ConsumersOf(observed map[string]Observation, tableID uint32) []ConsumerOf {
	var out []ConsumerOf
	for id, o := range observed {
		for _, r := range o.Beat.GetConsumers() {
			if r.TableId == tableID && o.Alive {
				out = append(out, ConsumerOf{id, r})
			}
		}
	}
	slices.SortFunc(out, func(a, b ConsumerOf) int {
		if a.Report.Partition != b.Report.Partition {
			return int(a.Report.Partition) - int(b.Report.Partition)
		}
		return cmp.Compare(a.Server, b.Server)
	})
	return out
}

type ConsumerOf struct {
	Server string
	Report *pb.ConsumerReport
}

// ReportsByServer indexes the reports of live instances by instance ID and segment name.
func ReportsByServer(observed map[string]Observation) map[string]map[string]*pb.SegmentReport {
	out := map[string]map[string]*pb.SegmentReport{}
	for id, o := range observed {
		if !o.Alive {
			continue
		}
		out[id] = map[string]*pb.SegmentReport{}
		for _, s := range o.Beat.GetSegments() {
			out[id][s.Name] = s
		}
	}
	return out
}
