package ingestapi

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
)

// replaceRoutes returns the routes of Pinot's segment replacement protocol, in which a client
// announces the new segments, uploads them, and then swaps them in atomically. Each replacement is
// implemented as a batch load, and the load ID serves as Pinot's lineage entry ID.

func (h *Handlers) replaceRoutes() []httpapi.Route {
	const segments = "/segments/{table}"
	entry := [2]string{"segmentLineageEntryId", "id returned by startReplaceSegments"}
	typ := [2]string{"type", "must be OFFLINE"}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    segments + "/lineage",
			Summary: "Get the segment lineage of a table",
			Params:  [][2]string{{"type", "realtime or offline"}},
			Out:     lineage{},
			Handle:  h.Resolve.ForTable(h.lineage),
		},
		{
			Method:  "POST",
			Path:    segments + "/startReplaceSegments",
			Summary: "Start a segment replacement; upload the new segments with POST /segments",
			Params:  [][2]string{typ, {"forceCleanup", "if true, abort open replacements of the same segments"}},
			In:      replaceRequest{},
			Out:     ReplaceEntry{},
			Handle:  h.Resolve.ForTable(h.startReplace),
		},
		{
			Method:  "POST",
			Path:    segments + "/endReplaceSegments",
			Summary: "Complete a segment replacement atomically",
			Params: [][2]string{
				typ,
				entry,
				{"cleanup", "accepted for Pinot compatibility; replaced segments are retained for alluvium.snapshot.retention"},
			},
			Out:    rest.Change{},
			Handle: h.Resolve.ForTable(h.endReplace),
		},
		{
			Method:  "POST",
			Path:    segments + "/revertReplaceSegments",
			Summary: "Revert a segment replacement. This is possible only while the old segments are still retained",
			Params: [][2]string{
				typ, entry, {"forceRevert", "accepted for Pinot compatibility; an open replacement can always be reverted"},
			},
			Out:    rest.Change{},
			Handle: h.Resolve.ForTable(h.revertReplace),
		},
	}
}

// replaceRequest is Pinot's StartReplaceSegmentsRequest.
type replaceRequest struct {
	From   []string          `json:"segmentsFrom,omitempty"`
	To     []string          `json:"segmentsTo,omitempty"`
	Custom map[string]string `json:"customMap,omitempty"`
}

// ReplaceEntry is the response to startReplaceSegments.
type ReplaceEntry struct {
	ID       string   `json:"segmentLineageEntryId"`
	Warnings []string `json:"warnings,omitempty"`
}

func (h *Handlers) startReplace(r *http.Request, tab *pb.Table) (any, error) {
	force, err := httpapi.BoolParam(r, "forceCleanup", false)
	if err != nil {
		return nil, err
	}
	var req replaceRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	if len(req.From)+len(req.To) == 0 {
		return nil, apierr.Invalid("segmentsFrom and segmentsTo are both empty")
	}
	for _, name := range req.To {
		if err := loads.CheckSegmentName(name); err != nil {
			return nil, err
		}
	}
	if force {
		if err := h.abortReplacements(r, tab, &req); err != nil {
			return nil, err
		}
	}
	l, err := h.Loads.Begin(r.Context(), &pb.BeginLoad{
		TableId:   tab.Id,
		Key:       "replace-" + proposer.NewKey(),
		Mode:      pb.LoadMode_LOAD_REPLACE_SEGMENTS,
		Replaces:  req.From,
		Announced: req.To,
	})
	if err != nil {
		return nil, err
	}
	out := ReplaceEntry{ID: strconv.FormatUint(l.Id, 10)}
	if len(req.Custom) > 0 {
		out.Warnings = []string{"customMap: has no effect"}
	}
	return out, nil
}

// abortReplacements aborts open replacements that have segments in common with a new one.
func (h *Handlers) abortReplacements(r *http.Request, tab *pb.Table, req *replaceRequest) error {
	for l := range h.Cluster.State().TableLoads(tab.Id) {
		common := func(name string) bool { return slices.Contains(req.From, name) || slices.Contains(req.To, name) }
		if l.Mode != pb.LoadMode_LOAD_REPLACE_SEGMENTS || l.Status != pb.LoadStatus_LOAD_OPEN ||
			!slices.ContainsFunc(slices.Concat(l.Replaces, l.Announced), common) {
			continue
		}
		if _, err := h.Loads.Abort(r.Context(), &pb.AbortLoad{Load: l.Id, Reason: "superseded by another replacement of the same segments"}); err != nil {
			return err
		}
	}
	return nil
}

// replacement returns the load for the segment replacement that the request names. It first catches
// up with the leader, because other controllers may have handled the earlier steps of the protocol.
func (h *Handlers) replacement(r *http.Request, tab *pb.Table) (*pb.Load, error) {
	if err := h.Cluster.CatchUp(r.Context()); err != nil {
		return nil, err
	}
	text := r.URL.Query().Get("segmentLineageEntryId")
	id, err := strconv.ParseUint(text, 10, 64)
	l := h.Cluster.State().Load(id)
	if err != nil || l == nil || l.TableId != tab.Id {
		return nil, apierr.NotFound("table %q has no segment replacement %q", tab.Name, text)
	}
	return l, nil
}

func (h *Handlers) endReplace(r *http.Request, tab *pb.Table) (any, error) {
	l, err := h.replacement(r, tab)
	if err != nil {
		return nil, err
	}
	if l.Status == pb.LoadStatus_LOAD_OPEN && int(l.Segments) != len(l.Announced) {
		missing := slices.DeleteFunc(slices.Clone(l.Announced), func(name string) bool { return h.Cluster.State().Segment(name) != nil })
		return nil, apierr.Conflict("cannot complete the segment replacement: %d segments are not uploaded yet: %s", len(missing), apierr.FirstOf(missing, 5))
	}
	if l, err = h.Loads.Commit(r.Context(), l, uint64(len(l.Announced)), loads.DefaultCommitWait); err != nil {
		return nil, err
	}
	return httpapi.Changed("Replaced "+strconv.FormatUint(l.Replaced, 10)+" segments of "+lookup.TypedName(tab), nil), nil
}

func (h *Handlers) revertReplace(r *http.Request, tab *pb.Table) (any, error) {
	l, err := h.replacement(r, tab)
	if err != nil {
		return nil, err
	}
	_, err = h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_RevertLoad{
		RevertLoad: &pb.RevertLoad{Load: l.Id, Reason: "reverted by " + httpapi.Requester(r)},
	}})
	if err != nil {
		return nil, err
	}
	return httpapi.Changed("Reverted segment replacement "+strconv.FormatUint(l.Id, 10)+" of "+lookup.TypedName(tab), nil), nil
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

// lineage returns Pinot's segment lineage for a table, with one entry for each load that replaces
// segments. If a load did not list the replaced segments explicitly, they appear only until they
// are garbage-collected.
func (h *Handlers) lineage(_ *http.Request, tab *pb.Table) (any, error) {
	out := lineage{lookup.TypedName(tab), map[string]lineageEntry{}}
	for l := range h.Cluster.State().TableLoads(tab.Id) {
		if l.Mode == pb.LoadMode_LOAD_APPEND || loads.IsPush(l) {
			continue
		}
		e := lineageEntry{append([]string{}, l.Replaces...), append([]string{}, l.Announced...), lineageStates[l.Status], l.TouchedMicros / 1000}
		for seg := range h.Cluster.State().TableSegments(tab.Id) {
			switch {
			case seg.Load == l.Id && !slices.Contains(e.To, seg.Name):
				e.To = append(e.To, seg.Name)
			case !clusterstate.Visible(seg) && seg.RetiredMicros != 0 && seg.RetiredMicros == l.FinishedMicros &&
				!slices.Contains(e.From, seg.Name) && seg.Load != l.Id:
				e.From = append(e.From, seg.Name)
			}
		}
		out.Entries[strconv.FormatUint(l.Id, 10)] = e
	}
	return out, nil
}
