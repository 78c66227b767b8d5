package segmentapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/segment"
)

// repairRoutes returns the routes that inspect and repair segment replicas.
func (h *Handlers) repairRoutes() []httpapi.Route {
	const segments = "/segments/{table}"
	target := [2]string{"targetInstance", "server to target; default: all"}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    segments + "/isStale",
			Summary: "List, by server, the segments whose files do not match the current table config",
			Out:     map[string]staleSegments{},
			Handle:  h.Resolve.ForTable(h.staleSegments),
		},
		{
			Method:  "POST",
			Path:    segments + "/reset",
			Summary: "Reset a table's segments: verify and refetch files, reopen streams and clear retry backoff",
			Params:  [][2]string{target, {"errorSegmentsOnly", "if true, reset only replicas that report an error"}},
			Out:     rest.Change{},
			Handle:  h.Resolve.ForTable(h.resetSegments),
		},
		{
			Method:  "POST",
			Path:    segments + "/{segment}/reset",
			Summary: "Reset the replicas of a segment",
			Params:  [][2]string{target},
			Out:     rest.Change{},
			Handle:  h.resetSegment,
		},
		{Method: "POST", Path: segments + "/uploadFromServerToDeepstore", Summary: "Retry uploading segments that are missing from the deep store",
			Params: [][2]string{{"segmentNames", "segment name; can be repeated"}}, Out: rest.Change{}, Handle: h.Resolve.ForTable(h.uploadMissing)},
		{
			Method:  "GET",
			Path:    segments + "/invalidPartitionMetadata",
			Summary: "List segments whose rows belong to more than one partition, as defined for a column in segmentPartitionConfig",
			Params:  [][2]string{{"partitionColumn", "column name; default: all"}},
			Out:     map[string]string{},
			Handle:  h.Resolve.ForTable(h.mixedPartitions),
		},
		{
			Method:  "POST",
			Path:    segments + "/updateZKTimeInterval",
			Summary: "No-op: a segment's time range always matches its rows",
			Out:     rest.Change{},
			Handle:  h.Resolve.ForTable(updateTimeIntervals),
		},
		{
			Method:  "DELETE",
			Path:    "/deleteSegmentsFromSequenceNum/{table}",
			Summary: "Re-ingest partitions from the start of a segment, replacing the existing rows",
			Params: [][2]string{
				{"segments", "first segment to re-ingest in a partition; can be repeated"},
				{"dryRun", "set to false to apply the change; default true"},
			},
			Out:    rewound{},
			Handle: h.rewindTo,
		},
	}
}

// staleSegments lists a server's segments with an outdated index layout.
type staleSegments struct {
	Segments []staleSegment `json:"staleSegmentList"`
	Valid    bool           `json:"validResponse"`
	Error    string         `json:"errorMessage"`
}

type staleSegment struct {
	Name   string `json:"segmentName"`
	Reason string `json:"reason"`
}

func (h *Handlers) staleSegments(r *http.Request, tab *pb.Table) (any, error) {
	segs := h.Cluster.State().TableSegments(tab.Id)
	observed, layouts := h.Liveness.ObserveSegments(r.Context(), segs), lookup.LayoutsOf(tab)
	out := map[string]staleSegments{}
	for seg := range segs {
		if !clusterstate.Visible(seg) || !lookup.HasFile(seg) {
			continue
		}
		want := layouts(seg.SchemaVersion)
		for _, id := range seg.Replicas {
			s, known := out[id]
			if !known {
				s = staleSegments{[]staleSegment{}, observed[id].Alive, observed[id].UnresponsiveReason()}
			}
			if rep := observed[id].LiveReport(seg.Name); rep.GetState() == "ONLINE" && !hasLayout(rep, want) {
				s.Segments = append(s.Segments, staleSegment{seg.Name, "encodings or indexes differ from the table config; the server is rebuilding the file"})
			}
			out[id] = s
		}
	}
	return out, nil
}

func (h *Handlers) resetSegment(r *http.Request) (any, error) {
	tab, seg, err := h.Resolve.Segment(r)
	if err != nil {
		return nil, err
	}
	if err := h.reset(r, tab, []*pb.Segment{seg}); err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully reset segment: "+seg.Name+" of table: "+lookup.TypedName(tab), nil), nil
}

func (h *Handlers) resetSegments(r *http.Request, tab *pb.Table) (any, error) {
	failed, err := httpapi.BoolParam(r, "errorSegmentsOnly", false)
	if err != nil {
		return nil, err
	}
	segs := h.Cluster.State().TableSegments(tab.Id)
	observed := h.Liveness.ObserveSegments(r.Context(), segs)
	var list []*pb.Segment
	for seg := range segs {
		inError := func(o members.ReplicaReport) bool { return o.Report.State == "ERROR" || o.Report.Error != "" }
		if !failed || slices.ContainsFunc(members.ReportsOn(observed, seg), inError) {
			list = append(list, seg)
		}
	}
	if err := h.reset(r, tab, list); err != nil {
		return nil, err
	}
	return httpapi.Changed(fmt.Sprintf("Successfully reset %d segments of table: %s", len(list), lookup.TypedName(tab)), nil), nil
}

func (h *Handlers) uploadMissing(r *http.Request, tab *pb.Table) (any, error) {
	wanted := r.URL.Query()["segmentNames"]
	var list []*pb.Segment
	for seg := range h.Cluster.State().TableSegments(tab.Id) {
		if seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && (len(wanted) == 0 || slices.Contains(wanted, seg.Name)) {
			list = append(list, seg)
		}
	}
	if len(list) == 0 {
		return httpapi.Changed("No segments to upload for table: "+lookup.TypedName(tab), nil), nil
	}
	if err := h.reset(r, tab, list); err != nil {
		return nil, err
	}
	return httpapi.Changed(fmt.Sprintf("Uploading %d segments of table: %s", len(list), lookup.TypedName(tab)), nil), nil
}

// reset asks the servers of segments to verify their replicas. It calls all servers even if one
// fails.
func (h *Handlers) reset(r *http.Request, tab *pb.Table, list []*pb.Segment) error {
	target := r.URL.Query().Get("targetInstance")
	byServer := map[string][]string{}
	for _, seg := range list {
		for _, id := range seg.Replicas {
			if target == "" || target == id {
				byServer[id] = append(byServer[id], seg.Name)
			}
		}
	}
	if target != "" && len(byServer) == 0 {
		return apierr.NotFound("instance %q hosts none of the requested segments", target)
	}
	var silent error
	for id, names := range byServer {
		res, err := h.Proxy.CallServer(r.Context(), http.MethodPost, id, fmt.Sprintf("/segments/%d/reset", tab.Id), jsondoc.Encode(names))
		if err == nil {
			res.Body.Close()
			continue
		}
		silent = err
	}
	return silent
}

func updateTimeIntervals(_ *http.Request, tab *pb.Table) (any, error) {
	return httpapi.Changed("Segment time ranges of table: "+lookup.TypedName(tab)+" already match their rows; nothing to update", nil), nil
}

// mixedPartitions lists the segments whose rows are not confined to exactly one partition, which
// makes partition pruning less effective. It returns their partition metadata in Pinot's format.
func (h *Handlers) mixedPartitions(r *http.Request, tab *pb.Table) (any, error) {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	wanted := r.URL.Query().Get("partitionColumn")
	if _, there := def.Config.Indexing.Partition[wanted]; wanted != "" && !there {
		return nil, apierr.Invalid("parameter partitionColumn: %q is not in segmentPartitionConfig of table %q", wanted, tab.Name)
	}
	out := map[string]string{}
	for seg := range h.Cluster.State().TableSegments(tab.Id) {
		if !clusterstate.Visible(seg) || !lookup.HasFile(seg) || len(def.Config.Indexing.Partition) == 0 {
			continue
		}
		stats, err := segment.DecodeStats(seg.ColumnStats)
		if err != nil {
			return nil, fmt.Errorf("segment %s: %w", seg.Name, err)
		}
		columns, mixed := map[string]any{}, false
		for name, how := range def.Config.Indexing.Partition {
			if wanted != "" && wanted != name {
				continue
			}
			has := []uint32{}
			if col := stats.Column(def.Schema.Fields[def.Schema.Index(name)].ID); col != nil && col.Partitions != nil {
				has = col.Partitions.Has
			}
			columns[name] = map[string]any{"numPartitions": how.Count, "partitions": has}
			mixed = mixed || len(has) != 1
		}
		if mixed {
			text, err := json.Marshal(map[string]any{"columnPartitionMap": columns})
			if err != nil {
				return nil, err
			}
			out[seg.Name] = string(text)
		}
	}
	return out, nil
}

// rewound is Pinot's response to deleteSegmentsFromSequenceNum.
type rewound struct {
	Table      string                      `json:"tableName"`
	DryRun     bool                        `json:"dryRun"`
	Partitions map[string]rewoundPartition `json:"partitions"`
	Message    string                      `json:"message"`
}

type rewoundPartition struct {
	Segments []string `json:"segmentsToDelete"`
	Oldest   string   `json:"oldestSegment"`
	Latest   string   `json:"latestSegment"`
	Count    int      `json:"segmentCount"`
}

// rewindTo re-ingests partitions from the given segments. Unlike in Pinot, the old segments serve
// queries until their replacements are ready.
func (h *Handlers) rewindTo(r *http.Request) (any, error) {
	tab, err := h.Resolve.RealtimeTable(r)
	if err != nil {
		return nil, err
	}
	dryRun, err := httpapi.BoolParam(r, "dryRun", true)
	if err != nil {
		return nil, err
	}
	first := map[uint32]*pb.Segment{} // earliest requested segment of each partition
	for _, name := range r.URL.Query()["segments"] {
		seg := h.Cluster.State().Segment(name)
		if seg == nil || seg.TableId != tab.Id {
			return nil, apierr.NotFound("table %q has no segment %q", tab.Name, name)
		}
		if old := first[seg.Partition]; old == nil || seg.Sequence < old.Sequence {
			first[seg.Partition] = seg
		}
	}
	if len(first) == 0 {
		return nil, apierr.Invalid("parameter segments is missing")
	}
	wanted := map[uint32]string{}
	for p, seg := range first {
		wanted[p] = "offset:" + seg.StartOffsetText
	}
	plan, err := h.Offsets.Move(r.Context(), tab, wanted, dryRun)
	if err != nil {
		return nil, err
	}
	out := rewound{
		Table:      lookup.TypedName(tab),
		DryRun:     dryRun,
		Partitions: map[string]rewoundPartition{},
		Message:    "There are no records after these offsets.",
	}
	switch {
	case dryRun:
		out.Message = "Dry run: nothing was changed. The segments would remain until their records were re-ingested."
	case plan.Load != 0:
		out.Message = fmt.Sprintf("The existing segments will be replaced when load %d has re-ingested their records.", plan.Load)
	}
	out.Message = tables.WithPurgeWarning(out.Message, plan)
	for _, m := range plan.Moves {
		p := rewoundPartition{Segments: m.Segments, Oldest: first[m.Partition].Name, Count: len(m.Segments)}
		if p.Count > 0 {
			p.Latest = m.Segments[p.Count-1]
		}
		out.Partitions[m.Name] = p
	}
	return out, nil
}
