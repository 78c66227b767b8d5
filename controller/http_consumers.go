package controller

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

func (h *streamapiService) consumerRoutes() []route {
	const one = "/tables/{table}"
	return []route{
		{method: "GET", path: one + "/consumerWatermarks", summary: "Get the offset at which each partition would resume if its unsealed rows were lost", out: watermarks{}, handle: h.consumerWatermarks},
		{method: "GET", path: one + "/pauselessDebugInfo", summary: "List segments with errors by server, and completed segments that are not committed", out: unfinished{}, handle: h.unfinishedSegments},
		{method: "DELETE", path: one + "/{instance}/ingestionMetrics", summary: "No-op: partition metrics are removed with their consumer", out: change{},
			handle: h.Resolve.forTable(func(_ *http.Request, tab *pb.Table) (any, error) {
				return changed("Partition metrics are removed with their consumers; nothing to remove for "+typedName(tab), nil), nil
			})},
		{method: "GET", path: "/v1/tables/{table}/consuming", summary: "List consuming partitions with their offsets, lag and freshness", out: consumingList{}, handle: h.v1Consuming},
		{method: "GET", path: "/v1/tables/{table}/audit", summary: "Get the offset ledger of every partition", out: auditDoc{}, handle: h.v1Audit},
		{method: "GET", path: "/v1/gaps", summary: "List records lost to stream retention", out: gapList{}, handle: h.v1Gaps},
	}
}

type watermarks struct {
	Watermarks []watermark `json:"watermarks"`
}

type watermark struct {
	Partition uint32 `json:"partitionGroupId"`
	Sequence  uint64 `json:"sequenceNumber"`
	Offset    any    `json:"offset"` // a number, or a string for non-numeric offsets
}

func (h *streamapiService) consumerWatermarks(r *http.Request) (any, error) {
	tab, err := h.Resolve.streamed(r)
	if err != nil {
		return nil, err
	}
	out := watermarks{[]watermark{}}
	for p := range h.Cluster.State().TablePartitions(tab.Id) {
		for seg := range h.Cluster.State().PartitionSegments(tab.Id, p.Id) {
			if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
				continue
			}
			w := watermark{Partition: p.Id, Sequence: seg.Sequence, Offset: seg.StartOffsetText}
			if n, err := strconv.ParseInt(seg.StartOffsetText, 10, 64); err == nil {
				w.Offset = n
			}
			out.Watermarks = append(out.Watermarks, w)
		}
	}
	return out, nil
}

func (h *segmentapiService) unservedByPartition(r *http.Request) (any, error) {
	tab, err := h.Resolve.streamed(r)
	if err != nil {
		return nil, err
	}
	observed := h.Liveness.observed(r.Context())
	reported := reportsOf(observed)
	out := map[string][]string{}
	for p := range h.Cluster.State().TablePartitions(tab.Id) {
		for seg := range h.Cluster.State().PartitionSegments(tab.Id, p.Id) {
			if _, status := statesOf(seg, reported[seg.Name], observed); status == "BAD" && api.Visible(seg) {
				id := strconv.Itoa(int(p.Id))
				out[id] = append(out[id], seg.Name)
			}
		}
	}
	return out, nil
}

type unfinished struct {
	Errors     map[string][]string `json:"instanceToErrorSegmentsMap"`
	Committing []string            `json:"committingSegments"`
}

func (h *streamapiService) unfinishedSegments(r *http.Request) (any, error) {
	tab, err := h.Resolve.streamed(r)
	if err != nil {
		return nil, err
	}
	reported := reportsOf(h.Liveness.observed(r.Context()))
	out := unfinished{map[string][]string{}, []string{}}
	for seg := range h.Cluster.State().TableSegments(tab.Id) {
		if seg.Status == pb.SegmentStatus_SEGMENT_ENDED {
			out.Committing = append(out.Committing, seg.Name)
		}
		for _, o := range reported[seg.Name] {
			if o.report.State == "ERROR" {
				out.Errors[o.instance] = append(out.Errors[o.instance], seg.Name)
			}
		}
	}
	for _, names := range out.Errors {
		slices.Sort(names)
	}
	return out, nil
}
