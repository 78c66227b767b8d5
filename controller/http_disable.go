package controller

import (
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
)

func (h *tableapiService) disableRoutes() []route {
	const table, tenant = "/tables/{table}/state", "/tenants/{tenant}"
	state := [2]string{"state", "enable or disable"}
	typ := [2]string{"type", "realtime or offline"}
	role := [2]string{"type", "server or broker; default: both"}
	why := [2]string{"comment", "reason, shown in the error for rejected queries"}
	return []route{
		{method: "GET", path: table, summary: "Check whether a table is enabled", params: [][2]string{typ}, out: tableState{}, handle: h.Resolve.forTable(h.tableState)},
		{method: "PUT", path: table, summary: "Enable or disable a table; a disabled table does not ingest or serve queries", params: [][2]string{typ, state, why},
			out: change{}, handle: h.Resolve.forTable(h.putTableState)},
		{method: "POST", path: tenant, summary: "Enable or disable all tables of a tenant", params: [][2]string{role, state, why}, out: change{}, handle: h.putTenantState},
		{method: "POST", path: tenant + "/metadata", summary: "Enable or disable all tables of a tenant", params: [][2]string{role, state, why}, out: change{}, handle: h.putTenantState},
	}
}

type tableState struct {
	State string `json:"state" enum:"enabled,disabled"`
}

func (h *tableapiService) tableState(_ *http.Request, tab *pb.Table) (any, error) {
	if tab.Disabled != nil {
		return tableState{"disabled"}, nil
	}
	return tableState{"enabled"}, nil
}

// disabling returns the requested verb (enable or disable) and its commands.
func disabling(r *http.Request, tables ...*pb.Table) (verb string, cmds []*pb.Command, err error) {
	q := r.URL.Query()
	verb = strings.ToLower(q.Get("state"))
	if verb != "enable" && verb != "disable" {
		return "", nil, invalid("parameter state must be enable or disable, not %q", q.Get("state"))
	}
	for _, tab := range tables {
		cmds = append(cmds, &pb.Command{Body: &pb.Command_DisableTable{
			DisableTable: &pb.DisableTable{TableId: tab.Id, Disabled: verb == "disable", Reason: q.Get("comment")}}})
	}
	return verb, cmds, nil
}

func (h *tableapiService) putTableState(r *http.Request, tab *pb.Table) (any, error) {
	verb, cmds, err := disabling(r, tab)
	if err != nil {
		return nil, err
	}
	if err := h.Cluster.proposeAll(r.Context(), cmds); err != nil {
		return nil, err
	}
	h.Log.Info("table state changed", "table", tab.Name, "state", verb, "by", requester(r))
	return changed("Request to "+verb+" table '"+typedName(tab)+"' is successful", nil), nil
}

// putTenantState enables or disables a tenant's tables. Its instances keep running, because they
// may host other tables.
func (h *tableapiService) putTenantState(r *http.Request) (any, error) {
	name, err := h.Resolve.knownTenant(r)
	if err != nil {
		return nil, err
	}
	kind := strings.ToLower(r.URL.Query().Get("type"))
	if kind != "" && kind != "server" && kind != "broker" {
		return nil, invalid("parameter type must be server or broker, not %q", kind)
	}
	tables := tablesOfTenant(h.Cluster.State(), name, kind)
	verb, cmds, err := disabling(r, tables...)
	if err != nil {
		return nil, err
	}
	if err := h.Cluster.proposeAll(r.Context(), cmds); err != nil {
		return nil, err
	}
	h.Log.Info("tenant state changed", "tenant", name, "state", verb, "tables", len(tables), "by", requester(r))
	return changed("Changed state of tenant "+name+" to "+verb+" successfully.", nil), nil
}
