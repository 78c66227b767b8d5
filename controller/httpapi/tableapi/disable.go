package tableapi

import (
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
)

func (h *Handlers) disableRoutes() []httpapi.Route {
	const table, tenant = "/tables/{table}/state", "/tenants/{tenant}"
	state := [2]string{"state", "enable or disable"}
	typ := [2]string{"type", "realtime or offline"}
	role := [2]string{"type", "server or broker; default: both"}
	why := [2]string{"comment", "reason, shown in the error for rejected queries"}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    table,
			Summary: "Check whether a table is enabled",
			Params:  [][2]string{typ},
			Out:     tableState{},
			Handle:  h.Resolve.ForTable(h.tableState),
		},
		{
			Method:  "PUT",
			Path:    table,
			Summary: "Enable or disable a table; a disabled table does not ingest or serve queries",
			Params:  [][2]string{typ, state, why},
			Out:     rest.Change{},
			Handle:  h.Resolve.ForTable(h.putTableState),
		},
		{
			Method:  "POST",
			Path:    tenant,
			Summary: "Enable or disable all tables of a tenant",
			Params:  [][2]string{role, state, why},
			Out:     rest.Change{},
			Handle:  h.putTenantState,
		},
		{
			Method:  "POST",
			Path:    tenant + "/metadata",
			Summary: "Enable or disable all tables of a tenant",
			Params:  [][2]string{role, state, why},
			Out:     rest.Change{},
			Handle:  h.putTenantState,
		},
	}
}

type tableState struct {
	State string `json:"state" enum:"enabled,disabled"`
}

func (h *Handlers) tableState(_ *http.Request, tab *pb.Table) (any, error) {
	if tab.Disabled != nil {
		return tableState{"disabled"}, nil
	}
	return tableState{"enabled"}, nil
}

// disableCommands returns the requested action ("enable" or "disable") and the commands that apply
// it to tables.
func disableCommands(r *http.Request, tables ...*pb.Table) (verb string, cmds []*pb.Command, err error) {
	q := r.URL.Query()
	verb = strings.ToLower(q.Get("state"))
	if verb != "enable" && verb != "disable" {
		return "", nil, apierr.Invalid("parameter state must be enable or disable, not %q", q.Get("state"))
	}
	for _, tab := range tables {
		cmds = append(cmds, &pb.Command{Body: &pb.Command_DisableTable{
			DisableTable: &pb.DisableTable{TableId: tab.Id, Disabled: verb == "disable", Reason: q.Get("comment")}}})
	}
	return verb, cmds, nil
}

func (h *Handlers) putTableState(r *http.Request, tab *pb.Table) (any, error) {
	verb, cmds, err := disableCommands(r, tab)
	if err != nil {
		return nil, err
	}
	if err := h.Cluster.ProposeAll(r.Context(), cmds); err != nil {
		return nil, err
	}
	h.Log.Info("table state changed", "table", tab.Name, "state", verb, "by", httpapi.Requester(r))
	return httpapi.Changed("Request to "+verb+" table '"+lookup.TypedName(tab)+"' is successful", nil), nil
}

// putTenantState enables or disables a tenant's tables. Its instances keep running, because they
// may host other tables.
func (h *Handlers) putTenantState(r *http.Request) (any, error) {
	name, err := h.Resolve.KnownTenant(r)
	if err != nil {
		return nil, err
	}
	kind := strings.ToLower(r.URL.Query().Get("type"))
	if kind != "" && kind != "server" && kind != "broker" {
		return nil, apierr.Invalid("parameter type must be server or broker, not %q", kind)
	}
	tables := lookup.TablesOfTenant(h.Cluster.State(), name, kind)
	verb, cmds, err := disableCommands(r, tables...)
	if err != nil {
		return nil, err
	}
	if err := h.Cluster.ProposeAll(r.Context(), cmds); err != nil {
		return nil, err
	}
	h.Log.Info("tenant state changed", "tenant", name, "state", verb, "tables", len(tables), "by", httpapi.Requester(r))
	return httpapi.Changed("Changed state of tenant "+name+" to "+verb+" successfully.", nil), nil
}
