package controller

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Pinot's segment replacement protocol announces names, uploads the segments and then swaps them.
// It maps to a load, whose ID is the lineage entry ID.

func (h *loadapiService) replaceRoutes() []route {
	const segments = "/segments/{table}"
	entry := [2]string{"segmentLineageEntryId", "id returned by startReplaceSegments"}
	typ := [2]string{"type", "must be OFFLINE"}
	return []route{
		{method: "GET", path: segments + "/lineage", summary: "Get the segment lineage of a table", params: [][2]string{{"type", "realtime or offline"}}, out: lineage{}, handle: h.Resolve.forTable(h.lineage)},
		{method: "POST", path: segments + "/startReplaceSegments", summary: "Start a segment replacement; upload the new segments with POST /segments",
			params: [][2]string{typ, {"forceCleanup", "if true, abort open replacements of the same segments"}}, in: replaceRequest{}, out: replaceEntry{}, handle: h.Resolve.forTable(h.startReplace)},
		{method: "POST", path: segments + "/endReplaceSegments", summary: "Complete a segment replacement atomically",
			params: [][2]string{typ, entry, {"cleanup", "accepted for Pinot compatibility; replaced segments are retained for alluvium.snapshot.retention"}}, out: change{}, handle: h.Resolve.forTable(h.endReplace)},
		{method: "POST", path: segments + "/revertReplaceSegments", summary: "Revert a segment replacement while the replaced segments are still retained",
			params: [][2]string{typ, entry, {"forceRevert", "accepted for Pinot compatibility; an open replacement can always be reverted"}}, out: change{}, handle: h.Resolve.forTable(h.revertReplace)},
	}
}

// replaceRequest is Pinot's StartReplaceSegmentsRequest.
type replaceRequest struct {
	From   []string          `json:"segmentsFrom,omitempty"`
	To     []string          `json:"segmentsTo,omitempty"`
	Custom map[string]string `json:"customMap,omitempty"`
}

type replaceEntry struct {
	ID       string   `json:"segmentLineageEntryId"`
	Warnings []string `json:"warnings,omitempty"`
}

func (h *loadapiService) startReplace(r *http.Request, tab *pb.Table) (any, error) {
	force, err := boolParam(r, "forceCleanup", false)
	if err != nil {
		return nil, err
	}
	var req replaceRequest
	if err := readJSON(r, &req); err != nil {
		return nil, err
	}
	if len(req.From)+len(req.To) == 0 {
		return nil, invalid("segmentsFrom and segmentsTo are both empty")
	}
	for _, name := range req.To {
		if err := checkSegmentName(name); err != nil {
			return nil, err
		}
	}
	if force {
		if err := h.endReplacements(r, tab, &req); err != nil {
			return nil, err
		}
	}
	l, err := h.Loads.beginLoad(r.Context(), &pb.BeginLoad{TableId: tab.Id, Key: "replace-" + newKey(), Mode: pb.LoadMode_LOAD_REPLACE_SEGMENTS, Replaces: req.From, Announced: req.To})
	if err != nil {
		return nil, err
	}
	out := replaceEntry{ID: strconv.FormatUint(l.Id, 10)}
	if len(req.Custom) > 0 {
		out.Warnings = []string{"customMap: has no effect"}
	}
	return out, nil
}

// endReplacements aborts open replacements that have segments in common with a new one.
func (h *loadapiService) endReplacements(r *http.Request, tab *pb.Table, req *replaceRequest) error {
	for l := range h.Cluster.State().TableLoads(tab.Id) {
		common := func(name string) bool { return slices.Contains(req.From, name) || slices.Contains(req.To, name) }
		if l.Mode != pb.LoadMode_LOAD_REPLACE_SEGMENTS || l.Status != pb.LoadStatus_LOAD_OPEN || !slices.ContainsFunc(slices.Concat(l.Replaces, l.Announced), common) {
			continue
		}
		if _, err := h.Loads.abortLoad(r.Context(), &pb.AbortLoad{Load: l.Id, Reason: "superseded by another replacement of the same segments"}); err != nil {
			return err
		}
	}
	return nil
}

// replacement returns the requested load. It catches up first, because other controllers may have
// handled the earlier steps.
func (h *loadapiService) replacement(r *http.Request, tab *pb.Table) (*pb.Load, error) {
	if err := h.Cluster.catchUp(r.Context()); err != nil {
		return nil, err
	}
	text := r.URL.Query().Get("segmentLineageEntryId")
	id, err := strconv.ParseUint(text, 10, 64)
	l := h.Cluster.State().Load(id)
	if err != nil || l == nil || l.TableId != tab.Id {
		return nil, notFound("table %q has no segment replacement %q", tab.Name, text)
	}
	return l, nil
}

func (h *loadapiService) endReplace(r *http.Request, tab *pb.Table) (any, error) {
	l, err := h.replacement(r, tab)
	if err != nil {
		return nil, err
	}
	if l.Status == pb.LoadStatus_LOAD_OPEN && int(l.Segments) != len(l.Announced) {
		missing := slices.DeleteFunc(slices.Clone(l.Announced), func(name string) bool { return h.Cluster.State().Segment(name) != nil })
		return nil, conflict("%d segments are not uploaded yet: %s", len(missing), firstOf(missing, 5))
	}
	if l, err = h.Loads.commitLoad(r.Context(), l, uint64(len(l.Announced)), defaultCommitWait); err != nil {
		return nil, err
	}
	return changed("Replaced "+strconv.FormatUint(l.Replaced, 10)+" segments of "+typedName(tab), nil), nil
}

func (h *loadapiService) revertReplace(r *http.Request, tab *pb.Table) (any, error) {
	l, err := h.replacement(r, tab)
	if err != nil {
		return nil, err
	}
	_, err = h.Cluster.propose(r.Context(), &pb.Command{Body: &pb.Command_RevertLoad{RevertLoad: &pb.RevertLoad{Load: l.Id, Reason: "reverted by " + requester(r)}}})
	if err != nil {
		return nil, err
	}
	return changed("Reverted segment replacement "+strconv.FormatUint(l.Id, 10)+" of "+typedName(tab), nil), nil
}

// lineage is Pinot's SegmentLineage.
type lineage struct {
	Table   string                  `json:"tableNameWithType"`
	Entries map[string]lineageEntry `json:"lineageEntries"`
}

type lineageEntry struct {
	From  []string `json:"segmentsFrom"`
	To    []string `json:"segmentsTo"`
	State string   `json:"state" enum:"IN_PROGRESS,COMPLETED,REVERTED"`
	Time  int64    `json:"timestamp"`
}

var lineageStates = map[pb.LoadStatus]string{
	pb.LoadStatus_LOAD_OPEN: "IN_PROGRESS", pb.LoadStatus_LOAD_COMMITTED: "COMPLETED", pb.LoadStatus_LOAD_ABORTED: "REVERTED",
}

// lineage lists the replacing loads. If a load did not name the old segments, they are listed only
// while they are retained.
func (h *loadapiService) lineage(_ *http.Request, tab *pb.Table) (any, error) {
	out := lineage{typedName(tab), map[string]lineageEntry{}}
	for l := range h.Cluster.State().TableLoads(tab.Id) {
		if l.Mode == pb.LoadMode_LOAD_APPEND || isPush(l) {
			continue
		}
		e := lineageEntry{append([]string{}, l.Replaces...), append([]string{}, l.Announced...), lineageStates[l.Status], l.TouchedMicros / 1000}
		for seg := range h.Cluster.State().TableSegments(tab.Id) {
			switch {
			case seg.Load == l.Id && !slices.Contains(e.To, seg.Name):
				e.To = append(e.To, seg.Name)
			case !api.Visible(seg) && seg.RetiredMicros != 0 && seg.RetiredMicros == l.FinishedMicros && !slices.Contains(e.From, seg.Name) && seg.Load != l.Id:
				e.From = append(e.From, seg.Name)
			}
		}
		out.Entries[strconv.FormatUint(l.Id, 10)] = e
	}
	return out, nil
}
