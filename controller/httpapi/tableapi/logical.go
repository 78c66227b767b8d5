package tableapi

import (
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) logicalRoutes() []httpapi.Route {
	const all, one = "/logicalTables", "/logicalTables/{logicalTable}"
	doc := schema.LogicalTable{}
	return []httpapi.Route{
		{Method: "GET", Path: all, Summary: "List logical tables", Out: []string{}, Handle: h.listLogical},
		{
			Method:  "POST",
			Path:    all,
			Summary: "Create a logical table that combines several physical tables. It uses the schema that has the same name as the logical table",
			In:      doc,
			Out:     rest.Change{},
			Handle:  h.postLogical,
		},
		{Method: "GET", Path: one, Summary: "Get the config of a logical table", Out: doc, Handle: h.getLogical},
		{Method: "PUT", Path: one, Summary: "Atomically change the physical tables of a logical table", In: doc, Out: rest.Change{}, Handle: h.putLogical},
		{Method: "DELETE", Path: one, Summary: "Delete a logical table, keeping its physical tables and schema", Out: rest.Change{}, Handle: h.deleteLogical},
	}
}

func (h *Handlers) listLogical(*http.Request) (any, error) {
	names := []string{}
	for _, t := range tables.LogicalTables(h.Cluster.State()) {
		names = append(names, t.Config.Name)
	}
	slices.Sort(names)
	return names, nil
}

// logical returns the logical table that a request names.
func (h *Handlers) logical(r *http.Request) (*tables.LogicalTable, error) {
	name := r.PathValue("logicalTable")
	if t := tables.FindLogical(h.Cluster.State(), name); t != nil {
		return t, nil
	}
	return nil, apierr.NotFound("logical table %q does not exist", name)
}

func (h *Handlers) getLogical(r *http.Request) (any, error) {
	t, err := h.logical(r)
	if err != nil {
		return nil, err
	}
	return *t.Config, nil
}

func (h *Handlers) postLogical(r *http.Request) (any, error) {
	return h.writeLogical(r, nil, "added")
}

func (h *Handlers) putLogical(r *http.Request) (any, error) {
	old, err := h.logical(r)
	if err != nil {
		return nil, err
	}
	return h.writeLogical(r, old, "updated")
}

// writeLogical creates a logical table, or replaces old if it is not nil.
func (h *Handlers) writeLogical(r *http.Request, old *tables.LogicalTable, done string) (any, error) {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	config, warnings, err := pinotconf.ParsePinotLogicalTable(body)
	if err != nil {
		return nil, apierr.Invalid("logical table: %s", apierr.OneLine(err))
	}
	stored := h.Cluster.State().Schema(config.Name)
	switch {
	case old != nil && config.Name != old.Config.Name:
		return nil, apierr.Invalid("tableName %q differs from the name %q in the path", config.Name, old.Config.Name)
	case stored == nil:
		return nil, apierr.Invalid("schema %q does not exist: a logical table requires a schema of the same name", config.Name)
	}
	s, err := clusterstate.DecodeSchema(stored)
	if err != nil {
		return nil, err
	}
	cmd, err := h.Tables.DefineLogical(r.Context(), config, s, old)
	if err != nil {
		return nil, err
	}
	cmd.Key = proposer.NewKey()
	if _, err := h.Cluster.Propose(r.Context(), cmd); err != nil {
		return nil, err
	}
	return httpapi.Changed(config.Name+" logical table successfully "+done+".", warnings), nil
}

func (h *Handlers) deleteLogical(r *http.Request) (any, error) {
	t, err := h.logical(r)
	if err == nil {
		err = h.Tables.CheckLogicalOwner(r.Context(), t)
	}
	if err == nil {
		_, err = h.Cluster.Propose(r.Context(), &pb.Command{
			Key:  proposer.NewKey(),
			Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: t.Object.Id}},
		})
	}
	if err != nil {
		return nil, err
	}
	return httpapi.Changed(t.Config.Name+" logical table successfully deleted.", nil), nil
}
