package controller

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *tableapiService) tableRoutes() []route {
	typ := [][2]string{{"type", "realtime or offline"}}
	const one, config = "/tables/{table}", "/tableConfigs/{table}"
	return []route{
		{method: "GET", path: "/tables", summary: "List tables", params: typ, out: tableList{}, handle: h.listTables},
		{method: "POST", path: "/tables", summary: "Create a table from an existing schema", body: true, out: change{}, handle: h.postTable},
		{method: "POST", path: "/tables/validate", summary: "Validate a table config", body: true, out: tableConfigs{}, handle: h.validateTable},
		{method: "GET", path: one, summary: "Get the config of a table by type", params: typ, out: tableConfigs{}, handle: h.getTable},
		{method: "PUT", path: one, summary: "Update a live table's indexes, stream settings, retention or replication", body: true, out: change{}, handle: h.putTable},
		{method: "DELETE", path: one, summary: "Delete a table with its segments", params: typ, out: change{}, handle: h.removeTable},
		{method: "GET", path: one + "/schema", summary: "Get the schema of a table, using Pinot types", out: schemaDoc{}, handle: h.tableSchema},
		{method: "GET", path: "/tableConfigs", summary: "List tables", out: []string{}, handle: h.listTableConfigs},
		{method: "POST", path: "/tableConfigs", summary: "Create a schema and its table together", in: combined{}, out: change{}, handle: h.postTableConfigs},
		{method: "POST", path: "/tableConfigs/validate", summary: "Validate a schema and its table config", in: combined{}, out: checkedTable{}, handle: h.validateTableConfigs},
		{method: "GET", path: config, summary: "Get the schema and config of a table", out: combined{}, handle: h.getTableConfigs},
		{method: "PUT", path: config, summary: "Atomically update the schema and config of a live table", in: combined{}, out: versionDiff{}, handle: h.putTableConfigs,
			params: [][2]string{{"dryRun", "if true, show the differences without applying them"}, {"force", "if true, allow dropping columns from the table"}}},
		{method: "DELETE", path: config, summary: "Delete a table and its schema", out: change{}, handle: h.removeTableConfigs},
		{method: "POST", path: "/tableConfigs/tune", summary: "Validate a schema and table config and return them unchanged; tuners are not supported", in: combined{}, out: combined{}, asks: true, handle: h.tuneTableConfigs},
	}
}

func tableNames(st *state.State, typ string) []string {
	out := []string{}
	for t := range st.Tables() {
		if typ == "" || strings.EqualFold(typ, t.Type) {
			out = append(out, t.Name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out) // list a hybrid pair once
}

type tableList struct {
	Tables []string `json:"tables"`
}

func (h *tableapiService) listTables(r *http.Request) (any, error) {
	return tableList{tableNames(h.Cluster.State(), r.URL.Query().Get("type"))}, nil
}

func typedName(t *pb.Table) string { return t.Name + "_" + t.Type }

func (h *tableapiService) tableOf(r *http.Request) (*definition, error) {
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}
	return h.Tables.readTable(b, nil)
}

func (h *tableapiService) postTable(r *http.Request) (any, error) {
	d, err := h.tableOf(r)
	if err != nil {
		return nil, err
	}
	if err := h.checkStream(r, d); err != nil {
		return nil, err
	}
	if _, err := h.Tables.createTable(r.Context(), d, false); err != nil {
		return nil, err
	}
	return changed("Table "+d.table()+" successfully added", d.warnings), nil
}

func (h *tableapiService) putTable(r *http.Request) (any, error) {
	list, err := h.Resolve.tables(r)
	if err != nil {
		return nil, err
	}
	d, err := h.tableOf(r)
	if err != nil {
		return nil, err
	}
	tab := halfOf(list, d)
	if err := h.checkNewStream(r, tab, d); err != nil {
		return nil, err
	}
	if err := h.Tables.updateTable(r.Context(), tab, d); err != nil {
		return nil, err
	}
	return changed("Table config updated for "+d.table(), d.warnings), nil
}

func (h *tableapiService) validateTable(r *http.Request) (any, error) {
	d, err := h.tableOf(r)
	if err != nil {
		return nil, err
	}
	if err := h.checkStream(r, d); err != nil {
		return nil, err
	}
	out := configByType(string(d.typ), d.configJSON)
	out.Warnings = append([]string{}, d.warnings...)
	return out, nil
}

// tableConfigs is a table's config under its type, as Pinot shows it.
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

func (h *tableapiService) getTable(r *http.Request) (any, error) {
	if r.URL.Query().Has("state") { // pinot-admin ChangeTableState would treat a 200 as success
		return nil, invalid("GET cannot change a table: use PUT /tables/{table}/state?state=enable or disable, or DELETE /tables/{table}")
	}
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	return configByType(tab.Type, api.WithoutSecrets(tab).ConfigJson), nil
}

func (h *tableapiService) removeTable(r *http.Request) (any, error) {
	list, err := h.Resolve.tables(r)
	if err != nil {
		return nil, err
	}
	names, typ := []string{}, ""
	for _, tab := range list {
		names = append(names, typedName(tab))
	}
	if len(list) == 1 { // keep the other table of a hybrid pair
		typ = list[0].Type
	}
	if err := h.Tables.deleteTable(r.Context(), list[0].Name, typ); err != nil {
		return nil, err
	}
	return changed("Tables: ["+strings.Join(names, ", ")+"] deleted", nil), nil
}

func (h *tableapiService) tableSchema(r *http.Request) (any, error) {
	if st, name := h.Cluster.State(), r.PathValue("table"); st.TableByName(name) == nil && st.Schema(name) != nil && logicalNamed(st, name) != nil {
		return clientSchema(st.Schema(name).Json)
	}
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	return clientSchema(tab.SchemaJson)
}

func (h *tableapiService) listTableConfigs(*http.Request) (any, error) {
	return tableNames(h.Cluster.State(), ""), nil
}

// combined is Pinot's TableConfigs document.
type combined struct {
	TableName string          `json:"tableName"`
	Schema    json.RawMessage `json:"schema"`
	Realtime  json.RawMessage `json:"realtime,omitempty"`
	Offline   json.RawMessage `json:"offline,omitempty"`
}

// combinedOf parses a TableConfigs body into one or two definitions.
func (h *tableapiService) combinedOf(r *http.Request) ([]*definition, error) {
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}
	var doc combined
	if err := json.Unmarshal(b, &doc); err != nil {
		return nil, invalid("request body must be JSON with tableName, schema, and realtime or offline: %s", jsontext.Explain(err))
	}
	switch {
	case present(doc.Realtime) == nil && present(doc.Offline) == nil:
		return nil, invalid(`field "realtime" or "offline" is missing`)
	case present(doc.Schema) == nil:
		return nil, invalid("schema is missing")
	}
	var out []*definition
	for i, config := range []json.RawMessage{present(doc.Realtime), present(doc.Offline)} {
		if config == nil {
			continue
		}
		typ := []schema.TableType{schema.Realtime, schema.Offline}[i]
		d, err := h.Tables.readTable(config, doc.Schema)
		switch {
		case err != nil:
			return nil, err
		case doc.TableName != "" && doc.TableName != d.name:
			return nil, invalid("tableName %q differs from the name %q in the table config", doc.TableName, d.name)
		case d.typ != typ:
			return nil, invalid("field %q contains a table config with the wrong tableType %s", strings.ToLower(string(typ)), d.typ)
		}
		out = append(out, d)
	}
	return out, nil
}

func warningsOf(list []*definition) (out []string) {
	for _, d := range list {
		out = append(out, d.warnings...)
	}
	return out
}

func present(doc json.RawMessage) json.RawMessage {
	if len(doc) == 0 || string(doc) == "null" {
		return nil
	}
	return doc
}

func (h *tableapiService) postTableConfigs(r *http.Request) (any, error) {
	list, err := h.combinedOf(r)
	if err != nil {
		return nil, err
	}
	for _, d := range list {
		if err := h.checkStream(r, d); err != nil {
			return nil, err
		}
	}
	if err := h.Tables.createTables(r.Context(), list); err != nil {
		return nil, err
	}
	return changed("TableConfigs "+list[0].name+" successfully added", warningsOf(list)), nil
}

func (h *tableapiService) putTableConfigs(r *http.Request) (any, error) {
	existing, err := h.Resolve.tables(r)
	if err != nil {
		return nil, err
	}
	force, err := boolParam(r, "force", false)
	if err != nil {
		return nil, err
	}
	list, err := h.combinedOf(r)
	if err != nil {
		return nil, err
	}
	l := liveChange{drop: force, words: "schema and config"}
	if len(list) > 1 {
		if l.other = list[1]; len(existing) == 1 {
			return nil, conflict("cannot update both a REALTIME and an OFFLINE config: table %q is not a hybrid table; create the missing table with POST /tables", typedName(existing[0]))
		}
	}
	return h.change(r, halfOf(existing, list[0]), list[0], l)
}

type checkedTable struct {
	Table    string   `json:"tableName"`
	Warnings []string `json:"warnings"`
}

func (h *tableapiService) validateTableConfigs(r *http.Request) (any, error) {
	list, err := h.combinedOf(r)
	if err != nil {
		return nil, err
	}
	for _, d := range list {
		if err := h.checkStream(r, d); err != nil {
			return nil, err
		}
	}
	if err := h.Tables.checkTogether(list); err != nil {
		return nil, err
	}
	return checkedTable{list[0].name, append([]string{}, warningsOf(list)...)}, nil
}

func (h *tableapiService) getTableConfigs(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	doc := combined{TableName: tab.Name, Schema: tab.SchemaJson}
	tab = api.WithoutSecrets(tab)
	if tab.Type == string(schema.Realtime) {
		doc.Realtime = tab.ConfigJson
	} else {
		doc.Offline = tab.ConfigJson
	}
	return doc, nil
}

func (h *tableapiService) removeTableConfigs(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	if err := h.Tables.deleteTable(r.Context(), tab.Name, ""); err != nil {
		return nil, err
	}
	if err := h.Tables.deleteSchema(r.Context(), tab.Name); err != nil {
		return nil, err
	}
	return changed("Deleted table configs: "+tab.Name, nil), nil
}
