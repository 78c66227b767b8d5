package members

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// ReportsOn returns the reports of the live replicas of seg. observed must come from
// Tracker.ObserveSegments.
func ReportsOn(observed map[string]Observation, seg *pb.Segment) (out []ReplicaReport) {
	for _, id := range seg.GetReplicas() {
		if r := observed[id].LiveReport(seg.Name); r != nil {
			out = append(out, ReplicaReport{id, r})
		}
	}
	return out
}

// LiveReport is like Report, but returns nil unless the instance is alive.
func (o Observation) LiveReport(segment string) *pb.SegmentReport {
	if !o.Alive {
		return nil
	}
	return o.Report(segment)
}

// ReplicaReport is one instance's report on one segment.
type ReplicaReport struct {
	Instance string
	Report   *pb.SegmentReport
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

// LeadingReports returns the report of the most advanced replica of each consuming segment of a table, by segment name.
func LeadingReports(observed map[string]Observation, tableID uint32) map[string]*pb.ConsumerReport {
	reports := map[string]*pb.ConsumerReport{}
	for _, con := range ConsumersOf(observed, tableID) {
		if old := reports[con.Report.Segment]; old == nil || con.Report.Rows > old.Rows {
			reports[con.Report.Segment] = con.Report
		}
	}
	return reports
}
