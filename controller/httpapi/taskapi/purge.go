package taskapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

func (h *Handlers) postWipe(r *http.Request) (any, error) {
	job, err := h.Jobs.Begin(r.Context(), &pb.Job{Kind: clusterstate.JobWipe, Subject: "cluster", Owner: httpapi.Requester(r)})
	if err != nil {
		return nil, err
	}
	return httpapi.JobInfoOf(job), nil
}

// purgeRequest selects rows to delete permanently.
type purgeRequest struct {
	Where  string `json:"where"`
	DryRun bool   `json:"dryRun,omitempty"`
	// Filtered asserts that the table's privacyConfigs already filter the purged rows out of
	// ingestion. A partial upsert then cannot copy their values into a new row, so the table need
	// not be paused during the purge.
	Filtered bool `json:"filtered,omitempty"`
	// DroppedColumns names dropped columns whose values are removed from all rows, because no predicate
	// can read them. Where may then be empty.
	DroppedColumns []string `json:"droppedColumns,omitempty"`
}

func (h *Handlers) postPurge(r *http.Request) (any, error) {
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, err
	}
	raw, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var req purgeRequest
	if err := json.Unmarshal(raw, &req); err != nil {
		return nil, apierr.Invalid("invalid purge request body: %s", jsontext.Explain(err))
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	if def.Model().KeepsHistory() {
		return nil, apierr.Invalid("table %q is temporal: use ERASE FROM %s WHERE … to erase rows by key", tab.Name, tab.Name)
	}
	var columnIDs []uint32
	dropped := clusterstate.DroppedColumns(tab)
	for _, name := range req.DroppedColumns {
		ids := dropped[strings.ToLower(name)]
		if ids == nil {
			return nil, apierr.Invalid("table %q has no dropped column %q", tab.Name, name)
		}
		columnIDs = append(columnIDs, ids...)
	}
	keepsRows := req.Where == "" && len(columnIDs) > 0
	if keepsRows {
		req.Where = "false"
	}
	if strings.TrimSpace(req.Where) == "" {
		return nil, apierr.Invalid(`field "where" is required: specify a predicate for the rows to purge`)
	}
	how := gc.PurgeParameters{Where: req.Where, Now: h.Now().UnixMicro(), Erasure: req.Filtered, DroppedColumns: columnIDs}
	if h.ConditionColumns != nil {
		if how.Columns, err = h.ConditionColumns(def, req.Where); err != nil {
			return nil, apierr.Invalid("where: %v", err)
		}
	}
	// The table may have been renamed while the body arrived.
	st := h.Cluster.State()
	parts := st.TablesNamed(st.Table(tab.Id).GetName())
	if len(parts) == 0 {
		return nil, apierr.NotFound("table %q was dropped concurrently", tab.Name)
	}
	// The number of rows that a predicate matches, and whether it fails, reveal the table's values.
	// A purge of dropped columns alone has no predicate.
	if err := h.Authz.RequireAllRows(r.Context(), parts); err != nil && (!keepsRows || req.DryRun) {
		return nil, err
	}
	if req.DryRun {
		return h.countMatches(r, tab, req.Where)
	}
	if err := h.GC.CheckUpsertPurge(tab, def, req.Filtered); err != nil && !keepsRows {
		return nil, err
	}
	ends := h.Cluster.State().BucketEnds(tab)
	how.BucketEnds = clusterstate.BucketEnds{First: ends[0], Others: ends[1:], Layout: clusterstate.LayoutID(tab)}
	params, err := json.Marshal(how)
	if err != nil {
		return nil, err
	}
	job := &pb.Job{Kind: gc.KindPurge, TableId: tab.Id, Subject: tab.Name, Owner: httpapi.Requester(r), Parameters: params, Locks: []string{tasks.Lock(tab.Id)}}
	if job, err = h.GC.BeginPreempting(r.Context(), job); err != nil {
		return nil, err
	}
	info := httpapi.JobInfoOf(job)
	return rest.PurgeResponse{Job: &info, Segments: map[string]uint64{}, HeldBy: h.GC.HoldersOf(r.Context(), h.Cluster.State(), tab)}, nil
}

// countMatches asks a broker how many rows a purge would delete.
func (h *Handlers) countMatches(r *http.Request, tab *pb.Table, where string) (any, error) {
	text := fmt.Sprintf(`SELECT _segment, count(*) FROM %s WHERE (%s
) GROUP BY _segment LIMIT 1000000`, sqlquote.Ident(lookup.TypedName(tab)), where)
	body, err := json.Marshal(map[string]string{"sql": text})
	if err != nil {
		return nil, err
	}
	for _, in := range h.Proxy.BrokersOfQuery(r.Context(), text) {
		res, err := h.Proxy.ForwardQuery(r, in.HttpAddr, body)
		if err != nil {
			continue
		}
		raw, err := io.ReadAll(res.Body)
		res.Body.Close()
		var a struct {
			ResultTable struct {
				Rows [][2]json.RawMessage `json:"rows"`
			} `json:"resultTable"`
			Exceptions []struct {
				Message string `json:"message"`
			} `json:"exceptions"`
		}
		if err != nil || json.Unmarshal(raw, &a) != nil {
			continue
		}
		if len(a.Exceptions) > 0 {
			return nil, apierr.Invalid("where: %s", a.Exceptions[0].Message)
		}
		out := rest.PurgeResponse{Segments: map[string]uint64{}, HeldBy: h.GC.HoldersOf(r.Context(), h.Cluster.State(), tab)}
		for _, row := range a.ResultTable.Rows {
			var name string
			var n uint64
			if json.Unmarshal(row[0], &name) == nil && json.Unmarshal(row[1], &n) == nil {
				out.Segments[name], out.Rows = n, out.Rows+n
			}
		}
		return out, nil
	}
	return nil, api.Errorf(http.StatusServiceUnavailable, "no broker is available to count the rows")
}
