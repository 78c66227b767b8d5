package ingestapi

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/status"
)

type consumingList struct {
	Table      string           `json:"table"`
	Partitions []ConsumerInfoV1 `json:"partitions"`
	Problem    string           `json:"problem"` // why ingestion or queries are failing, or ""
}

// ConsumerInfoV1 is the status of one replica of a consuming partition.
type ConsumerInfoV1 struct {
	Partition     uint32  `json:"partition"`
	Name          string  `json:"name"`
	Segment       string  `json:"segment"`
	Server        string  `json:"server"`
	State         string  `json:"state"`
	Offset        string  `json:"offset"`
	HighWatermark string  `json:"highWatermark"`
	LagRecords    int64   `json:"lagRecords"`
	LagMillis     int64   `json:"lagMillis"`
	Freshness     int64   `json:"freshnessMillis"`
	LossHorizon   int64   `json:"lossHorizonMillis"`
	Rows          uint64  `json:"rows"`
	RowsPerSecond float64 `json:"rowsPerSecond"`
	MemoryBytes   uint64  `json:"memoryBytes"`
	Error         string  `json:"error,omitempty"`
}

// v1Consuming lists every partition of a table, with its live consumers if it has any.
func (h *Handlers) v1Consuming(r *http.Request, tab *pb.Table) (any, error) {
	st, observed := h.Cluster.State(), h.Liveness.Observe(r.Context())
	consumers := map[uint32][]members.Consumer{}
	for _, con := range members.ConsumersOf(observed, tab.Id) {
		consumers[con.Report.Partition] = append(consumers[con.Report.Partition], con)
	}
	out := feederPartitions(st.Partition(tab.Id, clusterstate.WritePartition).GetStreamPositions(), consumers)
	for p := range st.TablePartitions(tab.Id) {
		for _, con := range consumers[p.Id] {
			out = append(out, consumerInfoOf(p, con))
		}
		if len(consumers[p.Id]) == 0 {
			out = append(out, idlePartition(st, p, observed))
		}
	}
	return consumingList{tab.Name, out, cmp.Or(h.Reporter.IngestionProblem(st, tab, status.StreamErrorsOf(observed)), status.Unserved(st, tab, observed))}, nil
}

// feederPartitions describes the stream partitions of a table with transactional ingestion, ordered
// by number. A partition without a live feeder is shown at its committed offset.
func feederPartitions(committed []*pb.StreamPosition, consumers map[uint32][]members.Consumer) []ConsumerInfoV1 {
	out := []ConsumerInfoV1{}
	for id, list := range consumers {
		for _, con := range list {
			if members.IsFeederReport(con.Report) {
				out = append(out, consumerInfoOf(&pb.Partition{Id: id}, con))
			}
		}
	}
	for _, p := range committed {
		if len(consumers[p.Partition]) > 0 {
			continue
		}
		info := ConsumerInfoV1{Partition: p.Partition, State: "UNASSIGNED", Offset: p.OffsetText,
			LagRecords: -1, LagMillis: -1, Freshness: -1, LossHorizon: -1}
		if p.Done {
			info.State = "DONE"
		}
		out = append(out, info)
	}
	slices.SortStableFunc(out, func(a, b ConsumerInfoV1) int { return cmp.Compare(a.Partition, b.Partition) })
	return out
}

func consumerInfoOf(p *pb.Partition, con members.Consumer) ConsumerInfoV1 {
	r := con.Report
	return ConsumerInfoV1{
		Partition: p.Id, Name: p.Name, Segment: r.Segment, Server: con.Server, State: r.State, Offset: r.OffsetText,
		HighWatermark: r.HighWatermarkText, LagRecords: r.LagRecords, LagMillis: r.LagMillis, Freshness: r.FreshnessMillis,
		LossHorizon: r.LossHorizonMillis, Rows: r.Rows, RowsPerSecond: r.RowsPerSecond, MemoryBytes: r.MemoryBytes, Error: r.Error,
	}
}

// idlePartition describes a partition without a live consumer. The offset is the start of its
// consuming segment.
func idlePartition(st *state.State, p *pb.Partition, observed map[string]members.Observation) ConsumerInfoV1 {
	info := ConsumerInfoV1{Partition: p.Id, Name: p.Name, State: "UNASSIGNED", Offset: p.StartOffsetText,
		LagRecords: -1, LagMillis: -1, Freshness: -1, LossHorizon: -1}
	switch {
	case p.Done:
		info.State = "DONE"
	case !p.Opened:
		info.State = "WAITING"
	}
	for s := range st.PartitionSegments(p.TableId, p.Id) {
		if s.Status == pb.SegmentStatus_SEGMENT_CONSUMING && len(s.Replicas) > 0 {
			id := s.Replicas[0]
			info.Segment, info.Server, info.Offset = s.Name, id, s.StartOffsetText
			info.State, info.Error = clusterstate.InstanceUnknown, observed[id].UnresponsiveReason()
		}
	}
	return info
}
