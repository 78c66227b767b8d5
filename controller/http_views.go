package controller

import (
	"cmp"
	"net/http"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// clusterViewRoutes emulates Pinot concepts without a direct equivalent, such as lead controllers
// and databases.
func (h *clusterapiService) clusterViewRoutes() []route {
	return []route{
		{method: "GET", path: "/leader/tables", summary: "Get the lead controller of each table; one controller leads all tables", out: tableLeaders{}, handle: func(*http.Request) (any, error) {
			return h.leaderOf(typedNames(h.Cluster.State())...), nil
		}},
		{method: "GET", path: "/leader/tables/{table}", summary: "Get the lead controller of a table", out: tableLeaders{},
			handle: h.Resolve.forTable(func(_ *http.Request, tab *pb.Table) (any, error) { return h.leaderOf(typedName(tab)), nil })},
		{method: "GET", path: "/invalidconfigs", summary: "List invalid controller settings; always empty, because they prevent startup", out: map[string]string{},
			handle: func(*http.Request) (any, error) { return map[string]string{}, nil }},
		{method: "GET", path: "/timeseries/languages", summary: "List time series query languages; always empty", out: []string{}, handle: noNames},
		{method: "DELETE", path: "/databases/{database}", summary: "Delete all tables with their schemas", params: [][2]string{{"dryRun", "set to false to apply the change; default true"}},
			out: droppedTables{}, handle: h.dropDatabase},
	}
}

// noNames returns an empty list. Pinot's console shows no tables if such a request fails.
func noNames(*http.Request) (any, error) { return []string{}, nil }

func typedNames(st *state.State) []string {
	out := []string{}
	for tab := range st.Tables() {
		out = append(out, typedName(tab))
	}
	return out
}

type tableLeaders struct {
	Enabled bool                   `json:"leadControllerResourceEnabled"`
	Leaders map[string]tableLeader `json:"leadControllerEntryMap"`
}

type tableLeader struct {
	ID     string   `json:"leadControllerId"`
	Tables []string `json:"tableNames"`
}

func (h *clusterapiService) leaderOf(tables ...string) tableLeaders {
	return tableLeaders{true, map[string]tableLeader{"leadControllerResource_0": {h.Cluster.leader(), tables}}}
}

// leader returns the leader's ID, or "" if there is none.
func (p *clusterService) leader() string {
	if p.node == nil {
		return ""
	}
	return p.node.Leader()
}

const defaultDatabase = "default"

func checkDatabase(r *http.Request) error {
	if name := r.PathValue("database"); name != defaultDatabase {
		return notFound("database %q does not exist; the only database is %s", name, defaultDatabase)
	}
	return nil
}

type droppedTables struct {
	Dropped []string    `json:"deletedTables"`
	Failed  []keptTable `json:"failedTables"`
	DryRun  bool        `json:"dryRun"`
}

type keptTable struct {
	Table string `json:"tableName"`
	Error string `json:"errorMessage"`
}

func (h *clusterapiService) dropDatabase(r *http.Request) (any, error) {
	dryRun, err := boolParam(r, "dryRun", true)
	if err = cmp.Or(checkDatabase(r), err); err != nil {
		return nil, err
	}
	out := droppedTables{typedNames(h.Cluster.State()), []keptTable{}, dryRun}
	if dryRun {
		return out, nil
	}
	out.Dropped = []string{}
	for tab := range h.Cluster.State().Tables() {
		err := h.Tables.deleteTable(r.Context(), tab.Name, tab.Type)
		if err == nil && h.Cluster.State().TableByName(tab.Name) == nil && h.Cluster.State().Schema(tab.Name) != nil {
			err = h.Tables.deleteSchema(r.Context(), tab.Name)
		}
		if err != nil {
			out.Failed = append(out.Failed, keptTable{typedName(tab), err.Error()})
			continue
		}
		out.Dropped = append(out.Dropped, typedName(tab))
	}
	return out, nil
}
