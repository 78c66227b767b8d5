package controller

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
)

// careRoutes returns the routes that inspect and repair replicas.
func (h *segmentapiService) careRoutes() []route {
	const segments = "/segments/{table}"
	target := [2]string{"targetInstance", "server to target; default: all"}
	return []route{
		{method: "GET", path: segments + "/isStale", summary: "List, by server, the segments whose files do not match the current table config", out: map[string]staleSegments{}, handle: h.Resolve.forTable(h.staleSegments)},
		{method: "POST", path: segments + "/reset", summary: "Reset a table's segments: verify and refetch files, reopen streams and clear retry backoff",
			params: [][2]string{target, {"errorSegmentsOnly", "if true, reset only replicas that report an error"}}, out: change{}, handle: h.Resolve.forTable(h.resetSegments)},
		{method: "POST", path: segments + "/{segment}/reset", summary: "Reset the replicas of a segment", params: [][2]string{target}, out: change{}, handle: h.resetSegment},
		{method: "POST", path: segments + "/uploadFromServerToDeepstore", summary: "Retry uploading segments that are missing from the deep store",
			params: [][2]string{{"segmentNames", "segment name; can be repeated"}}, out: change{}, handle: h.Resolve.forTable(h.uploadMissing)},
		{method: "GET", path: segments + "/invalidPartitionMetadata", summary: "List segments that span several partitions of a column (segmentPartitionConfig)",
			params: [][2]string{{"partitionColumn", "column name; default: all"}}, out: map[string]string{}, handle: h.Resolve.forTable(h.mixedPartitions)},
		{method: "POST", path: segments + "/updateZKTimeInterval", summary: "No-op: a segment's time range always matches its rows", out: change{}, handle: h.Resolve.forTable(timesAreRight)},
		{method: "DELETE", path: "/deleteSegmentsFromSequenceNum/{table}", summary: "Re-ingest partitions from the start of a segment, replacing the existing rows",
			params: [][2]string{{"segments", "first segment to re-ingest in a partition; can be repeated"}, {"dryRun", "set to false to apply the change; default true"}}, out: rewound{}, handle: h.rewindTo},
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

func (h *segmentapiService) staleSegments(r *http.Request, tab *pb.Table) (any, error) {
	observed := h.Liveness.observed(r.Context())
	reports, layouts := reportsByServer(observed), layoutsOf(tab)
	out := map[string]staleSegments{}
	for seg := range h.Cluster.State().TableSegments(tab.Id) {
		if !api.Visible(seg) || !hasFile(seg) {
			continue
		}
		want := layouts(seg.SchemaVersion)
		for _, id := range seg.Replicas {
			s, known := out[id]
			if !known {
				s = staleSegments{[]staleSegment{}, observed[id].alive, observed[id].silence()}
			}
			if rep := reports[id][seg.Name]; rep.GetState() == "ONLINE" && !laidOut(rep, want) {
				s.Segments = append(s.Segments, staleSegment{seg.Name, "encodings or indexes differ from the table config; the server is rebuilding the file"})
			}
			out[id] = s
		}
	}
	return out, nil
}

func (h *segmentapiService) resetSegment(r *http.Request) (any, error) {
	tab, seg, err := h.Resolve.segment(r)
	if err != nil {
		return nil, err
	}
	if err := h.reset(r, tab, []*pb.Segment{seg}); err != nil {
		return nil, err
	}
	return changed("Successfully reset segment: "+seg.Name+" of table: "+typedName(tab), nil), nil
}

func (h *segmentapiService) resetSegments(r *http.Request, tab *pb.Table) (any, error) {
	failed, err := boolParam(r, "errorSegmentsOnly", false)
	if err != nil {
		return nil, err
	}
	reported := reportsOf(h.Liveness.observed(r.Context()))
	var list []*pb.Segment
	for seg := range h.Cluster.State().TableSegments(tab.Id) {
		inError := func(o observedReport) bool { return o.report.State == "ERROR" || o.report.Error != "" }
		if !failed || slices.ContainsFunc(reported[seg.Name], inError) {
			list = append(list, seg)
		}
	}
	if err := h.reset(r, tab, list); err != nil {
		return nil, err
	}
	return changed(fmt.Sprintf("Successfully reset %d segments of table: %s", len(list), typedName(tab)), nil), nil
}

func (h *segmentapiService) uploadMissing(r *http.Request, tab *pb.Table) (any, error) {
	wanted := r.URL.Query()["segmentNames"]
	var list []*pb.Segment
	for seg := range h.Cluster.State().TableSegments(tab.Id) {
		if seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && (len(wanted) == 0 || slices.Contains(wanted, seg.Name)) {
			list = append(list, seg)
		}
	}
	if len(list) == 0 {
		return changed("No segments to upload for table: "+typedName(tab), nil), nil
	}
	if err := h.reset(r, tab, list); err != nil {
		return nil, err
	}
	return changed(fmt.Sprintf("Uploading %d segments of table: %s", len(list), typedName(tab)), nil), nil
}

// reset asks the servers of segments to verify their replicas. It calls all servers even if one
// fails.
func (h *segmentapiService) reset(r *http.Request, tab *pb.Table, list []*pb.Segment) error {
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
		return notFound("instance %q hosts none of the requested segments", target)
	}
	var silent error
	for id, names := range byServer {
		res, err := h.Proxy.askServer(r.Context(), http.MethodPost, id, fmt.Sprintf("/segments/%d/reset", tab.Id), encodeJSON(names))
		if err == nil {
			res.Body.Close()
			continue
		}
		silent = err
	}
	return silent
}

// askServer sends a request with the cluster secret. Any status but 200 is an error. The caller
// closes the body.
func (c *proxyService) askServer(ctx context.Context, method, id, path string, body []byte) (*http.Response, error) {
	addr := c.Cluster.State().Instance(id).GetHttpAddr()
	if addr == "" {
		return nil, api.Errorf(http.StatusBadGateway, "server %s has no HTTP address", id)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.Secret)
	res, err := c.brokers.Do(req)
	if err != nil {
		return nil, api.Errorf(http.StatusBadGateway, "could not reach server %s: %v", id, err)
	}
	if res.StatusCode != http.StatusOK {
		defer res.Body.Close()
		const most = 1 << 10
		text, _ := io.ReadAll(io.LimitReader(res.Body, most)) // the status is the error
		return nil, api.Errorf(http.StatusBadGateway, "server %s: %s: %s", id, res.Status, strings.TrimSpace(string(text)))
	}
	return res, nil
}

func timesAreRight(_ *http.Request, tab *pb.Table) (any, error) {
	return changed("Segment time ranges of table: "+typedName(tab)+" already match their rows; nothing to update", nil), nil
}

// mixedPartitions lists the segments that partition pruning cannot skip, with their metadata in
// Pinot's format.
func (h *segmentapiService) mixedPartitions(r *http.Request, tab *pb.Table) (any, error) {
	def, err := api.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	wanted := r.URL.Query().Get("partitionColumn")
	if _, there := def.Config.Indexing.Partition[wanted]; wanted != "" && !there {
		return nil, invalid("parameter partitionColumn: %q is not in segmentPartitionConfig of table %q", wanted, tab.Name)
	}
	out := map[string]string{}
	for seg := range h.Cluster.State().TableSegments(tab.Id) {
		if !api.Visible(seg) || !hasFile(seg) || len(def.Config.Indexing.Partition) == 0 {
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
func (h *segmentapiService) rewindTo(r *http.Request) (any, error) {
	tab, err := h.Resolve.streamed(r)
	if err != nil {
		return nil, err
	}
	dryRun, err := boolParam(r, "dryRun", true)
	if err != nil {
		return nil, err
	}
	first := map[uint32]*pb.Segment{} // by partition
	for _, name := range r.URL.Query()["segments"] {
		seg := h.Cluster.State().Segment(name)
		if seg == nil || seg.TableId != tab.Id {
			return nil, notFound("table %q has no segment %q", tab.Name, name)
		}
		if old := first[seg.Partition]; old == nil || seg.Sequence < old.Sequence {
			first[seg.Partition] = seg
		}
	}
	if len(first) == 0 {
		return nil, invalid("parameter segments is missing")
	}
	wanted := map[uint32]string{}
	for p, seg := range first {
		wanted[p] = "offset:" + seg.StartOffsetText
	}
	plan, err := h.Offsets.moveOffsets(r.Context(), tab, wanted, dryRun)
	if err != nil {
		return nil, err
	}
	out := rewound{Table: typedName(tab), DryRun: dryRun, Partitions: map[string]rewoundPartition{}, Message: "There are no records after these offsets."}
	switch {
	case dryRun:
		out.Message = "Dry run: nothing was changed. The segments would remain until their records were re-ingested."
	case plan.Load != 0:
		out.Message = fmt.Sprintf("The segments remain until load %d has re-ingested their records and replaces them.", plan.Load)
	}
	for _, m := range plan.Moves {
		p := rewoundPartition{Segments: m.Segments, Oldest: first[m.Partition].Name, Count: len(m.Segments)}
		if p.Count > 0 {
			p.Latest = m.Segments[p.Count-1]
		}
		out.Partitions[m.Name] = p
	}
	return out, nil
}
