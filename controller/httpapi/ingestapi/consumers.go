package ingestapi

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/ledger"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
)

func (h *Handlers) consumerRoutes() []httpapi.Route {
	const one = "/tables/{table}"
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    one + "/consumerWatermarks",
			Summary: "Get the offset at which each partition would resume if its unsealed rows were lost",
			Out:     watermarks{},
			Handle:  h.consumerWatermarks,
		},
		{
			Method:  "GET",
			Path:    one + "/pauselessDebugInfo",
			Summary: "List the segments that have errors on each server. Also list segments that are complete but not yet committed",
			Out:     unfinished{},
			Handle:  h.unfinishedSegments,
		},
		{
			Method:  "DELETE",
			Path:    one + "/{instance}/ingestionMetrics",
			Summary: "No-op: a partition's metrics are removed automatically when its consumer is removed",
			Out:     rest.Change{},
			Handle: h.Resolve.ForTable(func(_ *http.Request, tab *pb.Table) (any, error) {
				return httpapi.Changed("Partition metrics are removed with their consumers; nothing to remove for "+lookup.TypedName(tab), nil), nil
			}),
		},
		{
			Method:  "GET",
			Path:    "/v1/tables/{table}/consuming",
			Summary: "List consuming partitions with their offsets, lag and freshness",
			Out:     consumingList{},
			Handle:  h.Resolve.ForTable(h.v1Consuming),
		},
		{
			Method:  "GET",
			Path:    "/v1/tables/{table}/audit",
			Summary: "Get the ranges of stream offsets that the table has ingested from each partition",
			Out:     ledger.AuditDoc{},
			Handle:  h.Resolve.ForTable(h.v1Audit),
		},
		{
			Method:  "GET",
			Path:    "/v1/gaps",
			Summary: "List the ranges of records that were lost or skipped, for example because they expired from the stream",
			Out:     gapList{},
			Handle:  h.v1Gaps,
		},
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

func (h *Handlers) consumerWatermarks(r *http.Request) (any, error) {
	tab, err := h.Resolve.RealtimeTable(r)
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

type unfinished struct {
	Errors     map[string][]string `json:"instanceToErrorSegmentsMap"`
	Committing []string            `json:"committingSegments"`
}

func (h *Handlers) unfinishedSegments(r *http.Request) (any, error) {
	tab, err := h.Resolve.RealtimeTable(r)
	if err != nil {
		return nil, err
	}
	segs := h.Cluster.State().TableSegments(tab.Id)
	observed := h.Liveness.ObserveSegments(r.Context(), segs)
	out := unfinished{map[string][]string{}, []string{}}
	for seg := range segs {
		if seg.Status == pb.SegmentStatus_SEGMENT_ENDED {
			out.Committing = append(out.Committing, seg.Name)
		}
		for _, o := range members.ReportsOn(observed, seg) {
			if o.Report.State == "ERROR" {
				out.Errors[o.Instance] = append(out.Errors[o.Instance], seg.Name)
			}
		}
	}
	for _, names := range out.Errors {
		slices.Sort(names)
	}
	return out, nil
}
