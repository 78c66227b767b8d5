package tableapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) tableRoutes() []httpapi.Route {
	typ := [][2]string{{"type", "realtime or offline"}}
	const one, config = "/tables/{table}", "/tableConfigs/{table}"
	return []httpapi.Route{
		{Method: "GET", Path: "/tables", Summary: "List tables", Params: typ, Out: httpapi.TableList{}, Handle: h.listTables},
		{Method: "POST", Path: "/tables", Summary: "Create a table from an existing schema", Body: true, Out: rest.Change{}, Handle: h.postTable},
		{Method: "POST", Path: "/tables/validate", Summary: "Validate a table config", Body: true, Out: tableConfigs{}, Handle: h.validateTable},
		{
			Method:  "GET",
			Path:    one,
			Summary: "Get the config of a table, keyed by table type (OFFLINE or REALTIME)",
			Params:  typ,
			Out:     tableConfigs{},
			Handle:  h.getTable,
		},
		{
			Method:  "PUT",
			Path:    one,
			Summary: "Update a live table's indexes, stream settings, retention or replication",
			Body:    true,
			Out:     rest.Change{},
			Handle:  h.putTable,
		},
		{Method: "DELETE", Path: one, Summary: "Delete a table with its segments", Params: typ, Out: rest.Change{}, Handle: h.removeTable},
		{Method: "GET", Path: one + "/schema", Summary: "Get the schema of a table, using Pinot types", Out: schemaDoc{}, Handle: h.tableSchema},
		{Method: "GET", Path: "/tableConfigs", Summary: "List tables", Out: []string{}, Handle: h.listTableConfigs},
		{
			Method:  "POST",
			Path:    "/tableConfigs",
			Summary: "Create a schema and its table together",
			In:      combined{},
			Out:     rest.Change{},
			Handle:  h.postTableConfigs,
		},
		{
			Method:  "POST",
			Path:    "/tableConfigs/validate",
			Summary: "Validate a schema and its table config",
			In:      combined{},
			Out:     checkedTable{},
			Handle:  h.validateTableConfigs,
		},
		{Method: "GET", Path: config, Summary: "Get the schema and config of a table", Out: combined{}, Handle: h.Resolve.ForTable(h.getTableConfigs)},
		{
			Method:  "PUT",
			Path:    config,
			Summary: "Atomically update the schema and config of a live table",
			In:      combined{},
			Out:     versionDiff{},
			Handle:  h.putTableConfigs,
			Params: [][2]string{
				{"dryRun", "if true, show the differences without applying them"},
				{"force", "if true, allow dropping columns from the table"},
				{"forgetErasures", "if true, remove the digests of erased values that the config omits, so that they can be ingested again"},
			},
		},
		{Method: "DELETE", Path: config, Summary: "Delete a table and its schema", Out: rest.Change{}, Handle: h.Resolve.ForTable(h.removeTableConfigs)},
		{
			Method:   "POST",
			Path:     "/tableConfigs/tune",
			Summary:  "Validate a schema and table config and return them unchanged; tuners are not supported",
			In:       combined{},
			Out:      combined{},
			ReadOnly: true,
			Handle:   h.tuneTableConfigs,
		},
	}
}

func (h *Handlers) listTables(r *http.Request) (any, error) {
	return httpapi.TableList{Tables: lookup.TableNames(h.Cluster.State(), r.URL.Query().Get("type"))}, nil
}

func (h *Handlers) tableOf(r *http.Request) (*tables.Definition, error) {
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	return h.Tables.Parse(b, nil)
}

func (h *Handlers) postTable(r *http.Request) (any, error) {
	d, err := h.tableOf(r)
	if err != nil {
		return nil, err
	}
	if err := h.checkStream(r, d); err != nil {
		return nil, err
	}
	if _, err := h.Tables.Create(r.Context(), d); err != nil {
		return nil, err
	}
	return httpapi.Changed("Table "+d.TypedName()+" successfully added", d.Warnings), nil
}

func (h *Handlers) putTable(r *http.Request) (any, error) {
	list, err := h.Resolve.Tables(r)
	if err != nil {
		return nil, err
	}
	d, err := h.tableOf(r)
	if err != nil {
		return nil, err
	}
	tab := tables.MatchingTable(list, d)
	if err := h.checkNewStream(r, tab, d); err != nil {
		return nil, err
	}
	if err := h.Tables.UpdateTable(r.Context(), tab, d); err != nil {
		return nil, err
	}
	return httpapi.Changed("Table config updated for "+d.TypedName(), d.Warnings), nil
}

func (h *Handlers) validateTable(r *http.Request) (any, error) {
	d, err := h.tableOf(r)
	if err != nil {
		return nil, err
	}
	if err := h.checkStream(r, d); err != nil {
		return nil, err
	}
	out := configByType(string(d.Type), d.ConfigJSON)
	out.Warnings = append([]string{}, d.Warnings...)
	return out, nil
}

// tableConfigs holds a table's configs keyed by table type, as in Pinot's API.
type tableConfigs struct {
	Offline  json.RawMessage `json:"OFFLINE,omitempty"`
	Realtime json.RawMessage `json:"REALTIME,omitempty"`
	Warnings []string        `json:"warnings,omitempty"`
}

func configByType(typ string, config []byte) tableConfigs {
	if typ == string(schema.Realtime) {
		return tableConfigs{Realtime: config}
	}
	return tableConfigs{Offline: config}
}

func (h *Handlers) getTable(r *http.Request) (any, error) {
	// pinot-admin ChangeTableState sends a GET with a state parameter. Reject it, because the tool
	// would take a 200 response to mean that the state had changed.
	if r.URL.Query().Has("state") {
		return nil, apierr.Invalid("GET cannot change a table: use PUT /tables/{table}/state?state=enable or disable, or DELETE /tables/{table}")
	}
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, err
	}
	return configByType(tab.Type, tab.ConfigJson), nil
}

func (h *Handlers) removeTable(r *http.Request) (any, error) {
	list, err := h.Resolve.Tables(r)
	if err != nil {
		return nil, err
	}
	names, typ := []string{}, ""
	for _, tab := range list {
		names = append(names, lookup.TypedName(tab))
	}
	// Specify the type, so that the other table of a hybrid pair is not deleted too.
	if len(list) == 1 {
		typ = list[0].Type
	}
	if err := h.Tables.DeleteTable(r.Context(), list[0].Name, typ); err != nil {
		return nil, err
	}
	return httpapi.Changed("Tables: ["+strings.Join(names, ", ")+"] deleted", nil), nil
}

func (h *Handlers) tableSchema(r *http.Request) (any, error) {
	if st, name := h.Cluster.State(), r.PathValue("table"); st.TableByName(name) == nil && st.Schema(name) != nil && tables.FindLogical(st, name) != nil {
		return clientSchema(st.Schema(name))
	}
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, err
	}
	return clientSchema(tab.Schema)
}

func (h *Handlers) listTableConfigs(*http.Request) (any, error) {
	return lookup.TableNames(h.Cluster.State(), ""), nil
}

// combined is Pinot's TableConfigs document.
type combined struct {
	TableName string          `json:"tableName"`
	Schema    json.RawMessage `json:"schema"`
	Realtime  json.RawMessage `json:"realtime,omitempty"`
	Offline   json.RawMessage `json:"offline,omitempty"`
}

// combinedOf parses a TableConfigs body into one or two definitions.
func (h *Handlers) combinedOf(r *http.Request) ([]*tables.Definition, error) {
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var doc combined
	if err := json.Unmarshal(b, &doc); err != nil {
		return nil, apierr.Invalid("request body must be a JSON object with the fields tableName, schema and at least one table config (realtime, offline): %s",
			jsontext.Explain(err))
	}
	switch {
	case jsondoc.NonNull(doc.Realtime) == nil && jsondoc.NonNull(doc.Offline) == nil:
		return nil, apierr.Invalid(`field "realtime" or "offline" is missing`)
	case jsondoc.NonNull(doc.Schema) == nil:
		return nil, apierr.Invalid("required field schema is missing from the request body")
	}
	var out []*tables.Definition
	for i, config := range []json.RawMessage{jsondoc.NonNull(doc.Realtime), jsondoc.NonNull(doc.Offline)} {
		if config == nil {
			continue
		}
		typ := []schema.TableType{schema.Realtime, schema.Offline}[i]
		d, err := h.Tables.Parse(config, doc.Schema)
		switch {
		case err != nil:
			return nil, err
		case doc.TableName != "" && doc.TableName != d.Name:
			return nil, apierr.Invalid("tableName %q differs from the name %q in the table config", doc.TableName, d.Name)
		case d.Type != typ:
			return nil, apierr.Invalid("field %q contains a table config with the wrong tableType %s", strings.ToLower(string(typ)), d.Type)
		}
		out = append(out, d)
	}
	return out, nil
}

func warningsOf(list []*tables.Definition) (out []string) {
	for _, d := range list {
		out = append(out, d.Warnings...)
	}
	return out
}

func (h *Handlers) postTableConfigs(r *http.Request) (any, error) {
	list, err := h.combinedOf(r)
	if err != nil {
		return nil, err
	}
	for _, d := range list {
		if err := h.checkStream(r, d); err != nil {
			return nil, err
		}
	}
	if err := h.Tables.CreateAll(r.Context(), list); err != nil {
		return nil, err
	}
	return httpapi.Changed("TableConfigs "+list[0].Name+" successfully added", warningsOf(list)), nil
}

func (h *Handlers) putTableConfigs(r *http.Request) (any, error) {
	existing, err := h.Resolve.Tables(r)
	if err != nil {
		return nil, err
	}
	force, err := httpapi.BoolParam(r, "force", false)
	if err != nil {
		return nil, err
	}
	list, err := h.combinedOf(r)
	if err != nil {
		return nil, err
	}
	forget, err := httpapi.BoolParam(r, "forgetErasures", false)
	if err != nil {
		return nil, err
	}
	o := tables.ChangeOptions{AllowDrop: force, ForgetErasures: forget, Description: "schema and config"}
	if len(list) > 1 {
		if o.Other = list[1]; len(existing) == 1 {
			return nil, apierr.Conflict("cannot update both a REALTIME and an OFFLINE config: table %q is not a hybrid table; "+
				"create the missing table with POST /tables",
				lookup.TypedName(existing[0]))
		}
	}
	return h.changeTable(r, tables.MatchingTable(existing, list[0]), list[0], o)
}

type checkedTable struct {
	Table    string   `json:"tableName"`
	Warnings []string `json:"warnings"`
}

func (h *Handlers) validateTableConfigs(r *http.Request) (any, error) {
	list, err := h.combinedOf(r)
	if err != nil {
		return nil, err
	}
	for _, d := range list {
		if err := h.checkStream(r, d); err != nil {
			return nil, err
		}
	}
	if err := h.Tables.CheckHybrid(list); err != nil {
		return nil, err
	}
	return checkedTable{list[0].Name, append([]string{}, warningsOf(list)...)}, nil
}

func (h *Handlers) getTableConfigs(_ *http.Request, tab *pb.Table) (any, error) {
	schemaJSON, err := clusterstate.SchemaDocument(tab.Schema)
	if err != nil {
		return nil, err
	}
	doc := combined{TableName: tab.Name, Schema: schemaJSON}
	tab = clusterstate.WithoutSecrets(tab)
	if tab.Type == string(schema.Realtime) {
		doc.Realtime = tab.ConfigJson
	} else {
		doc.Offline = tab.ConfigJson
	}
	return doc, nil
}

func (h *Handlers) removeTableConfigs(r *http.Request, tab *pb.Table) (any, error) {
	if err := h.Tables.DeleteTable(r.Context(), tab.Name, ""); err != nil {
		return nil, err
	}
	if err := h.Tables.DeleteSchema(r.Context(), tab.Name); err != nil {
		return nil, err
	}
	return httpapi.Changed("Deleted table configs: "+tab.Name, nil), nil
}

// skipStreamCheck is the value of validationTypesToSkip that disables the stream check.
const skipStreamCheck = "STREAM"

// checkStream verifies that the stream configured in d is reachable, unless the request disables
// the check with validationTypesToSkip.
func (h *Handlers) checkStream(r *http.Request, d *tables.Definition) error {
	skip := strings.Split(strings.ToUpper(r.URL.Query().Get("validationTypesToSkip")), ",")
	if slices.Contains(skip, skipStreamCheck) || slices.Contains(skip, "ALL") {
		return nil
	}
	err := h.Tables.CheckStream(r.Context(), d)
	if errors.Is(err, api.ErrInvalid) {
		err = apierr.Invalid("%v (set validationTypesToSkip=%s to create the table anyway)", err, skipStreamCheck)
	}
	return err
}

// checkNewStream checks the stream only if its config changes, so that other changes work during a
// stream outage.
func (h *Handlers) checkNewStream(r *http.Request, tab *pb.Table, d *tables.Definition) error {
	if same, err := tables.SameStream(tab, d); err != nil || same {
		return err
	}
	return h.checkStream(r, d)
}

func (h *Handlers) tuneTableConfigs(r *http.Request) (any, error) {
	list, err := h.combinedOf(r)
	if err != nil {
		return nil, err
	}
	doc := combined{TableName: list[0].Name, Schema: list[0].Stored.Document}
	for _, d := range list {
		if d.Type == schema.Realtime {
			doc.Realtime = d.ConfigJSON
		} else {
			doc.Offline = d.ConfigJSON
		}
	}
	return doc, nil
}
