package segmentapi

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
)

type replicaInfo struct {
	Instance string `json:"instance"`
	State    string `json:"state"`
	Serving  bool   `json:"serving"` // brokers route queries to this replica
	Rows     uint64 `json:"rows"`
	Error    string `json:"error,omitempty"`
}

type segmentInfo struct {
	Name      string `json:"name"`
	Partition uint32 `json:"partition"`
	Sequence  uint64 `json:"sequence"`
	Status    string `json:"status"`
	// Counted is false if Rows is unknown, because the segment is consuming and no server has
	// reported it.
	Counted  bool   `json:"counted"`
	Rows     uint64 `json:"rows"`
	Rejected uint64 `json:"rejected"`
	Bytes    uint64 `json:"bytes"`
	FirstSeq uint64 `json:"firstSeq"`
	// MinTime and MaxTime are the segment's range of the time column, in microseconds or in the
	// column's own unit.
	MinTime    *int64        `json:"minTime,omitempty"`
	MaxTime    *int64        `json:"maxTime,omitempty"`
	Start      string        `json:"startOffset"`
	End        string        `json:"endOffset"`
	Created    int64         `json:"createdMillis"`
	Ended      int64         `json:"endedMillis"`
	Reason     string        `json:"endReason,omitempty"`
	URI        string        `json:"uri,omitempty"`
	Encryption string        `json:"encryption,omitempty"`
	KMSKey     string        `json:"kmsKey,omitempty"`
	Conflicts  []string      `json:"conflicts,omitempty"`
	Replicas   []replicaInfo `json:"replicas"`
}

// SegmentList is one page of a table's segments.
type SegmentList struct {
	Table    string        `json:"table"`
	Type     string        `json:"type"`
	Total    int           `json:"total"` // number of matching segments across all pages
	Segments []segmentInfo `json:"segments"`
}

var segmentOrders = map[string]func(a, b **pb.Segment) int{
	"name":    func(a, b **pb.Segment) int { return cmp.Compare((*a).Name, (*b).Name) },
	"rows":    func(a, b **pb.Segment) int { return cmp.Compare((*a).Rows, (*b).Rows) },
	"bytes":   func(a, b **pb.Segment) int { return cmp.Compare((*a).Bytes, (*b).Bytes) },
	"created": func(a, b **pb.Segment) int { return cmp.Compare((*a).CreatedMicros, (*b).CreatedMicros) },
	"time":    func(a, b **pb.Segment) int { return cmp.Compare((*a).MinTime, (*b).MinTime) },
}

func (h *Handlers) v1Segments(r *http.Request, tab *pb.Table) (any, error) {
	faulty, err := httpapi.BoolParam(r, "faulty", false)
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	words, status := strings.Fields(strings.ToLower(q.Get("search"))), strings.ToUpper(q.Get("status"))
	found := []*pb.Segment{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if (status == "" || lookup.SegmentStatus(s) == status) && httpapi.HasWords(s.Name, words) {
			found = append(found, s)
		}
	}
	var observed map[string]members.Observation
	if faulty {
		observed = h.Liveness.ObserveSegments(r.Context(), slices.Values(found))
		found = slices.DeleteFunc(found, func(s *pb.Segment) bool { return !isFaulty(segmentInfoOf(s, observed)) })
	}
	if err := httpapi.SortBy(found, q.Get("sort"), segmentOrders); err != nil {
		return nil, err
	}
	page, err := httpapi.PageOf(r, found, 1000)
	if err != nil {
		return nil, err
	}
	if len(page) > maxDescribed {
		return nil, errTooMany(maxDescribed)
	}
	if !faulty {
		observed = h.Liveness.ObserveSegments(r.Context(), slices.Values(page))
	}
	out := make([]segmentInfo, 0, len(page))
	for _, s := range page {
		out = append(out, segmentInfoOf(s, observed))
	}
	return SegmentList{tab.Name, tab.Type, len(found), out}, nil
}

// isFaulty reports whether any assigned replica is not serving the segment.
func isFaulty(s segmentInfo) bool {
	return slices.ContainsFunc(s.Replicas, func(r replicaInfo) bool {
		return r.Error != "" || !slices.Contains([]string{"ONLINE", "CONSUMING", "BUILDING"}, r.State)
	})
}

func segmentInfoOf(s *pb.Segment, observed map[string]members.Observation) segmentInfo {
	reports := members.ReportsOn(observed, s)
	info := segmentInfo{
		Name: s.Name, Partition: s.Partition, Sequence: s.Sequence, Status: lookup.SegmentStatus(s), Rows: s.Rows, Rejected: s.Rejected,
		Bytes: s.Bytes, FirstSeq: s.FirstSeq, Start: s.StartOffsetText, End: s.EndOffsetText,
		Created: s.CreatedMicros / 1000, Ended: s.EndedMicros / 1000, Reason: s.EndReason, URI: s.Uri, Conflicts: s.Conflicts,
		Encryption: s.Encryption, KMSKey: s.KmsKey,
		Replicas: []replicaInfo{}, Counted: s.Status != pb.SegmentStatus_SEGMENT_CONSUMING || len(reports) > 0,
	}
	if s.HasTime {
		info.MinTime, info.MaxTime = &s.MinTime, &s.MaxTime
	}
	for _, id := range s.Replicas {
		rep := replicaInfo{Instance: id, State: "MISSING", Serving: slices.Contains(clusterstate.Serving(s), id)}
		if o := observed[id]; !o.Alive {
			rep.State, rep.Error = o.State, o.UnresponsiveReason()
		}
		for _, o := range reports {
			if o.Instance == id {
				rep.State, rep.Rows, rep.Error = o.Report.State, o.Report.Rows, o.Report.Error
				info.Rows, info.Bytes = max(info.Rows, o.Report.Rows), max(info.Bytes, o.Report.Bytes)
			}
		}
		info.Replicas = append(info.Replicas, rep)
	}
	return info
}
