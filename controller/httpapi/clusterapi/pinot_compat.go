package clusterapi

import (
	"cmp"
	"net/http"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
)

// compatRoutes emulates Pinot concepts without a direct equivalent, such as lead controllers
// and databases.
func (h *Handlers) compatRoutes() []httpapi.Route {
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    "/leader/tables",
			Summary: "Get the lead controller of each table; one controller leads all tables",
			Out:     tableLeaders{},
			Handle: func(*http.Request) (any, error) {
				return h.leaderOf(lookup.TypedNames(h.Cluster.State())...), nil
			},
		},
		{Method: "GET", Path: "/leader/tables/{table}", Summary: "Get the lead controller of a table", Out: tableLeaders{},
			Handle: h.Resolve.ForTable(func(_ *http.Request, tab *pb.Table) (any, error) { return h.leaderOf(lookup.TypedName(tab)), nil })},
		{
			Method:  "GET",
			Path:    "/invalidconfigs",
			Summary: "List invalid controller settings. The list is always empty, because a controller with invalid settings does not start",
			Out:     map[string]string{},
			Handle:  func(*http.Request) (any, error) { return map[string]string{}, nil },
		},
		{Method: "GET", Path: "/timeseries/languages", Summary: "List time series query languages; always empty", Out: []string{}, Handle: noNames},
		{
			Method:  "DELETE",
			Path:    "/databases/{database}",
			Summary: "Delete all tables with their schemas",
			Params:  [][2]string{{"dryRun", "set to false to apply the change; default true"}},
			Out:     droppedTables{},
			Handle:  h.dropDatabase,
		},
	}
}

// noNames responds with an empty list. It stubs Pinot endpoints that must not fail, because Pinot's
// console would then show no tables.
func noNames(*http.Request) (any, error) { return []string{}, nil }

type tableLeaders struct {
	Enabled bool                   `json:"leadControllerResourceEnabled"`
	Leaders map[string]tableLeader `json:"leadControllerEntryMap"`
}

type tableLeader struct {
	ID     string   `json:"leadControllerId"`
	Tables []string `json:"tableNames"`
}

func (h *Handlers) leaderOf(tables ...string) tableLeaders {
	return tableLeaders{true, map[string]tableLeader{"leadControllerResource_0": {h.Cluster.Leader(), tables}}}
}

const defaultDatabase = "default"

func checkDatabase(r *http.Request) error {
	if name := r.PathValue("database"); name != defaultDatabase {
		return apierr.NotFound("database %q does not exist; the only database is %s", name, defaultDatabase)
	}
	return nil
}

type droppedTables struct {
	Dropped []string      `json:"deletedTables"`
	Failed  []failedTable `json:"failedTables"`
	DryRun  bool          `json:"dryRun"`
}

type failedTable struct {
	Table string `json:"tableName"`
	Error string `json:"errorMessage"`
}

func (h *Handlers) dropDatabase(r *http.Request) (any, error) {
	dryRun, err := httpapi.BoolParam(r, "dryRun", true)
	if err = cmp.Or(checkDatabase(r), err); err != nil {
		return nil, err
	}
	out := droppedTables{lookup.TypedNames(h.Cluster.State()), []failedTable{}, dryRun}
	if dryRun {
		return out, nil
	}
	out.Dropped = []string{}
	for tab := range h.Cluster.State().Tables() {
		err := h.Tables.DeleteTable(r.Context(), tab.Name, tab.Type)
		if err == nil && h.Cluster.State().TableByName(tab.Name) == nil && h.Cluster.State().Schema(tab.Name) != nil {
			err = h.Tables.DeleteSchema(r.Context(), tab.Name)
		}
		if err != nil {
			out.Failed = append(out.Failed, failedTable{lookup.TypedName(tab), err.Error()})
			continue
		}
		out.Dropped = append(out.Dropped, lookup.TypedName(tab))
	}
	return out, nil
}
