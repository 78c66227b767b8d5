package members

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// UnsealedReports groups the reports of live instances by segment, omitting sealed segments.
func UnsealedReports(observed map[string]Observation) map[string][]ReplicaReport {
	out := map[string][]ReplicaReport{}
	for id, o := range observed {
		if !o.Alive {
			continue
		}
		for _, s := range o.Heartbeat.GetSegments() {
			if s.State != "ONLINE" {
				out[s.Name] = append(out[s.Name], ReplicaReport{id, s})
			}
		}
	}
	return out
}

// ReplicaReport is one instance's report on one segment.
type ReplicaReport struct {
	Instance string
	Report   *pb.SegmentReport
}

// ReportsBySegment groups the reports of live instances by segment name.
func ReportsBySegment(observed map[string]Observation) map[string][]ReplicaReport {
	out := map[string][]ReplicaReport{}
	for id, o := range observed {
		if !o.Alive {
			continue
		}
		for _, s := range o.Heartbeat.GetSegments() {
			out[s.Name] = append(out[s.Name], ReplicaReport{id, s})
		}
	}
	return out
}

// ReportsAbout is like ReportsBySegment, but covers only the given segments.
func ReportsAbout(observed map[string]Observation, segs []*pb.Segment) map[string][]ReplicaReport {
	out := make(map[string][]ReplicaReport, len(segs))
	for _, s := range segs {
		out[s.Name] = nil
	}
	for id, o := range observed {
		if !o.Alive {
			continue
		}
		for _, s := range o.Heartbeat.GetSegments() {
			if list, wanted := out[s.Name]; wanted {
				out[s.Name] = append(list, ReplicaReport{id, s})
			}
		}
	}
	return out
}

// ConsumersOf returns the reports of live servers on a table's consuming partitions, ordered by
// partition.
func ConsumersOf(observed map[string]Observation, tableID uint32) []Consumer {
	var out []Consumer
	for id, o := range observed {
		for _, r := range o.Heartbeat.GetConsumers() {
			if r.TableId == tableID && o.Alive {
				out = append(out, Consumer{id, r})
			}
		}
	}
	slices.SortFunc(out, func(a, b Consumer) int {
		if a.Report.Partition != b.Report.Partition {
			return int(a.Report.Partition) - int(b.Report.Partition)
		}
		return cmp.Compare(a.Server, b.Server)
	})
	return out
}

// IsFeederReport reports whether r comes from a feeder, which reads a stream partition and commits
// its records as transactions. Such a stream partition has no segment and no pb.Partition. Its rows
// go to the partitions that hold the table's SQL writes, so they also appear in the reports on
// those partitions.
func IsFeederReport(r *pb.ConsumerReport) bool { return r.Segment == "" }

// Consumer is one server's report on a consuming partition.
type Consumer struct {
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
		for _, s := range o.Heartbeat.GetSegments() {
			out[id][s.Name] = s
		}
	}
	return out
}
