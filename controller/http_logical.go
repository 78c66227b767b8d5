package controller

import (
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *tableapiService) logicalRoutes() []route {
	const all, one = "/logicalTables", "/logicalTables/{logicalTable}"
	doc := schema.LogicalTable{}
	return []route{
		{method: "GET", path: all, summary: "List logical tables", out: []string{}, handle: h.listLogical},
		{method: "POST", path: all, summary: "Create a logical table over several tables, using the schema of the same name", in: doc, out: change{}, handle: h.postLogical},
		{method: "GET", path: one, summary: "Get the config of a logical table", out: doc, handle: h.getLogical},
		{method: "PUT", path: one, summary: "Atomically change the physical tables of a logical table", in: doc, out: change{}, handle: h.putLogical},
		{method: "DELETE", path: one, summary: "Delete a logical table, keeping its physical tables and schema", out: change{}, handle: h.deleteLogical},
	}
}

func (h *tableapiService) listLogical(*http.Request) (any, error) {
	names := []string{}
	for _, t := range logicalTables(h.Cluster.State()) {
		names = append(names, t.config.Name)
	}
	slices.Sort(names)
	return names, nil
}

// logical returns the logical table that a request names.
func (h *tableapiService) logical(r *http.Request) (*logicalTable, error) {
	name := r.PathValue("logicalTable")
	if t := logicalNamed(h.Cluster.State(), name); t != nil {
		return t, nil
	}
	return nil, notFound("logical table %q does not exist", name)
}

func (h *tableapiService) getLogical(r *http.Request) (any, error) {
	t, err := h.logical(r)
	if err != nil {
		return nil, err
	}
	return *t.config, nil
}

func (h *tableapiService) postLogical(r *http.Request) (any, error) {
	return h.writeLogical(r, nil, "added")
}

func (h *tableapiService) putLogical(r *http.Request) (any, error) {
	old, err := h.logical(r)
	if err != nil {
		return nil, err
	}
	return h.writeLogical(r, old, "updated")
}

// writeLogical creates a logical table, or replaces old if it is not nil.
func (h *tableapiService) writeLogical(r *http.Request, old *logicalTable, done string) (any, error) {
	body, err := readBody(r)
	if err != nil {
		return nil, err
	}
	config, warnings, err := schema.ParsePinotLogicalTable(body)
	if err != nil {
		return nil, invalid("logical table: %s", oneLine(err))
	}
	stored := h.Cluster.State().Schema(config.Name)
	switch {
	case old != nil && config.Name != old.config.Name:
		return nil, invalid("tableName %q differs from the name %q in the path", config.Name, old.config.Name)
	case stored == nil:
		return nil, invalid("schema %q does not exist: a logical table requires a schema of the same name", config.Name)
	}
	d, err := readSchema(stored.Json)
	if err != nil {
		return nil, err
	}
	cmd, err := h.Tables.defineLogical(r.Context(), config, d.schema, old)
	if err != nil {
		return nil, err
	}
	cmd.Key = newKey()
	if _, err := h.Cluster.propose(r.Context(), cmd); err != nil {
		return nil, err
	}
	return changed(config.Name+" logical table successfully "+done+".", warnings), nil
}

func (h *tableapiService) deleteLogical(r *http.Request) (any, error) {
	t, err := h.logical(r)
	if err == nil {
		err = h.Tables.ownsLogical(r.Context(), t)
	}
	if err == nil {
		_, err = h.Cluster.propose(r.Context(), &pb.Command{Key: newKey(), Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: t.object.Id}}})
	}
	if err != nil {
		return nil, err
	}
	return changed(t.config.Name+" logical table successfully deleted.", nil), nil
}

// logicalTenants returns the broker tenant of each logical table. Clients look up brokers by the
// table names in a query.
func (h *placementapiService) logicalTenants() map[string]string {
	out, st := map[string]string{}, h.Cluster.State()
	for _, t := range logicalTables(st) {
		for _, id := range t.object.Uses {
			if tab := st.Table(id); tab != nil {
				out[t.config.Name] = api.BrokerTenant(tab)
			}
		}
	}
	return out
}
