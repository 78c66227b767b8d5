package tableapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ApplyRequest is the body of POST /v1/apply.
type ApplyRequest struct {
	Documents []rest.ApplyDocument `json:"documents"`
}

// The actions that apply can take on an object.
const (
	applyNone   = "none"
	applyCreate = "create"
	applyChange = "change"
	applyDelete = "delete"
)

// documentSet indexes the submitted documents by kind and name.
type documentSet struct {
	schemas, tables, settings, tenants, roles map[string]rest.ApplyDocument

	any  struct{ schemas, tables, settings bool }
	errs []error
}

// indexDocuments classifies documents. Defining an object twice is an error.
func indexDocuments(docs []rest.ApplyDocument) *documentSet {
	d := &documentSet{schemas: map[string]rest.ApplyDocument{}, tables: map[string]rest.ApplyDocument{}, settings: map[string]rest.ApplyDocument{},
		tenants: map[string]rest.ApplyDocument{}, roles: map[string]rest.ApplyDocument{}}
	for _, doc := range docs {
		if err := d.add(doc); err != nil {
			d.errs = append(d.errs, fmt.Errorf("%s: %w", doc.Source, err))
		}
	}
	return d
}

func (d *documentSet) add(doc rest.ApplyDocument) error {
	var head struct {
		SchemaName *string                    `json:"schemaName"`
		TableName  *string                    `json:"tableName"`
		TableType  string                     `json:"tableType"`
		Schema     json.RawMessage            `json:"schema"`
		Realtime   json.RawMessage            `json:"realtime"`
		Offline    json.RawMessage            `json:"offline"`
		Settings   map[string]json.RawMessage `json:"clusterConfigs"`
		Tenant     *string                    `json:"tenantName"`
		RoleName   *string                    `json:"roleName"`
		Role       string                     `json:"tenantRole"`
	}
	if err := json.Unmarshal(doc.Document, &head); err != nil {
		return errors.New(jsontext.Explain(err))
	}
	part := func(b json.RawMessage) rest.ApplyDocument { return rest.ApplyDocument{Source: doc.Source, Document: b} }
	switch {
	case head.Settings != nil:
		d.any.settings = true
		for name, value := range head.Settings {
			if err := addUnique(d.settings, name, part(value)); err != nil {
				return err
			}
		}
		return nil
	case head.Tenant != nil:
		return addUnique(d.tenants, strings.ToLower(head.Role)+" "+*head.Tenant, doc)
	case head.RoleName != nil:
		return addUnique(d.roles, *head.RoleName, doc)
	case head.SchemaName != nil:
		d.any.schemas = true
		return addUnique(d.schemas, *head.SchemaName, doc)
	case head.TableName == nil:
		return errors.New("unrecognized document type: expected a top-level field schemaName, tableName, tenantName, roleName or clusterConfigs")
	}
	d.any.tables = true
	name, typ := schema.SplitTableName(*head.TableName)
	if jsondoc.NonNull(head.Schema) == nil {
		return addUnique(d.tables, name+"_"+strings.ToUpper(cmp.Or(string(typ), head.TableType)), doc)
	}
	d.any.schemas = true
	errs := []error{addUnique(d.schemas, name, part(head.Schema))}
	for typ, config := range map[schema.TableType]json.RawMessage{
		schema.Realtime: jsondoc.NonNull(head.Realtime),
		schema.Offline:  jsondoc.NonNull(head.Offline),
	} {
		if config != nil {
			errs = append(errs, addUnique(d.tables, name+"_"+string(typ), part(config)))
		}
	}
	if len(errs) == 1 {
		return errors.New(`field "realtime" or "offline" is missing`)
	}
	return errors.Join(errs...)
}

// tableNames returns the sorted names of the tables in the documents, without the _OFFLINE or
// _REALTIME suffix.
func (d *documentSet) tableNames() []string {
	var out []string
	for name := range d.tables {
		out = append(out, name[:strings.LastIndexByte(name, '_')])
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func addUnique(m map[string]rest.ApplyDocument, name string, doc rest.ApplyDocument) error {
	if old, twice := m[name]; twice {
		return fmt.Errorf("duplicate definition: %s is also defined in %s", name, old.Source)
	}
	m[name] = doc
	return nil
}

// applyPlan holds the commands that bring the cluster to the submitted state.
type applyPlan struct {
	h       *Handlers
	drop    bool // allow dropping columns
	objects []rest.AppliedObject
	cmds    []*pb.Command
	errs    []error
	// roleDocs are the submitted role definitions. They are applied after cmds, because grants need
	// the IDs of the tables that cmds create.
	roleDocs     []*authz.RoleDoc
	changesRoles bool
}

func (p *applyPlan) add(t rest.AppliedObject, cmd *pb.Command) {
	if t.Differences == nil {
		t.Differences = []rest.Difference{}
	}
	t.Warnings = append([]string{}, t.Warnings...)
	p.objects = append(p.objects, t)
	if cmd != nil {
		p.cmds = append(p.cmds, cmd)
	}
}

// fail records an error, so that all errors can be reported together.
func (p *applyPlan) fail(doc rest.ApplyDocument, err error) {
	p.errs = append(p.errs, fmt.Errorf("%s: %w", doc.Source, err))
}

// plan compares the documents with the cluster state.
func (p *applyPlan) plan(r *http.Request, d *documentSet) {
	p.tenants(d)
	tables := d.tableNames()
	for _, name := range tables {
		p.table(r, name, d)
	}
	for _, name := range slices.Sorted(maps.Keys(d.schemas)) {
		if !slices.Contains(tables, name) {
			p.schema(r, name, d.schemas[name])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.settings)) {
		p.setting(name, d.settings[name])
	}
	p.roles(d)
}

// describedTable is a parsed table config.
type describedTable struct {
	*tables.Definition
	doc rest.ApplyDocument
	tab *pb.Table // the existing table, or nil
}

// table plans the changes for the table configs with one name, and for their schema if it was
// submitted. It handles existing tables first, because a new table that completes a hybrid pair
// inherits the existing table's schema.
func (p *applyPlan) table(r *http.Request, name string, docs *documentSet) {
	var there, fresh []describedTable
	for _, typ := range []string{"REALTIME", "OFFLINE", ""} {
		doc, ok := docs.tables[name+"_"+typ]
		if !ok {
			continue
		}
		d, err := p.h.Tables.Parse(doc.Document, docs.schemas[name].Document)
		if err != nil {
			p.fail(doc, err)
			return
		}
		t := describedTable{d, doc, p.h.Cluster.State().TableOfType(name, string(d.Type))}
		if t.tab != nil {
			err = p.h.checkNewStream(r, t.tab, d)
			there = append(there, t)
		} else {
			err = cmp.Or(p.h.checkStream(r, d), p.h.Tables.CheckNew(r.Context(), d))
			fresh = append(fresh, t)
		}
		if err != nil {
			p.fail(doc, err)
			return
		}
	}
	list := append(there, fresh...)
	var defs []*tables.Definition
	for _, t := range list {
		defs = append(defs, t.Definition)
	}
	if err := p.h.Tables.CheckHybrid(defs); err != nil {
		p.fail(list[0].doc, err)
		return
	}
	for i, t := range there {
		o := tables.ChangeOptions{AllowDrop: p.drop, Description: "applied from " + t.doc.Source}
		if i+1 < len(there) {
			o.Other = there[i+1].Definition
		}
		p.redefine(r.Context(), rest.AppliedObject{
			Kind:     "table",
			Name:     t.TypedName(),
			Source:   t.doc.Source,
			Warnings: t.Warnings,
		},
			t.doc, t.tab, t.Definition, o, i > 0)
	}
	for _, t := range fresh {
		p.add(rest.AppliedObject{
			Kind:     "table",
			Name:     t.TypedName(),
			Source:   t.doc.Source,
			Warnings: t.Warnings,
			Action:   applyCreate,
		}, tables.CreateCommand(t.Definition))
	}
}

// redefine plans a change to an existing table. done means that the command for the other table of
// a hybrid pair already covers it.
func (p *applyPlan) redefine(
	ctx context.Context, object rest.AppliedObject, doc rest.ApplyDocument, tab *pb.Table,
	d *tables.Definition, o tables.ChangeOptions, done bool,
) {
	cmd, err := p.h.Tables.PlanChange(ctx, tab, d, o)
	if err == nil {
		object.Differences, err = diffDefinition(&pb.TableVersion{Schema: tab.Schema, ConfigJson: tab.ConfigJson}, d.Stored, d.ConfigJSON)
	}
	if err != nil {
		p.fail(doc, err)
		return
	}
	if object.Action = applyNone; cmd != nil && (len(object.Differences) > 0 || !done && o.Other == nil) {
		object.Action = applyChange
	}
	if done {
		cmd = nil
	}
	p.add(object, cmd)
}

// schema plans the changes for a schema that was submitted without a table config.
func (p *applyPlan) schema(r *http.Request, name string, doc rest.ApplyDocument) {
	d, err := tables.ParseSchema(doc.Document)
	if err != nil {
		p.fail(doc, err)
		return
	}
	st := p.h.Cluster.State()
	object := rest.AppliedObject{Kind: "schema", Name: name, Source: doc.Source, Warnings: d.Warnings}
	if tab := st.TableByName(name); tab != nil && tab.Name == name { // for a hybrid table, either type will do: they share the schema
		if d, err = p.h.Tables.Parse(tab.ConfigJson, doc.Document); err != nil {
			p.fail(doc, err)
			return
		}
		p.redefine(r.Context(), object, doc, tab, d, tables.ChangeOptions{AllowDrop: p.drop, Description: "applied from " + doc.Source}, false)
		return
	}
	old := st.Schema(name)
	object.Action = applyCreate
	if old != nil {
		if object.Differences, err = diffSchemas(old, d.Stored); err != nil {
			p.fail(doc, err)
			return
		}
		if object.Action = applyChange; len(object.Differences) == 0 {
			object.Action = applyNone
			p.add(object, nil)
			return
		}
	}
	p.add(object, &pb.Command{Body: &pb.Command_PutSchema{PutSchema: &pb.PutSchema{
		Schema: d.Stored, Create: old == nil, ExpectedVersion: old.GetVersion(),
	}}})
}

// tenants plans to tag additional instances for each tenant that has fewer than requested. Tenants
// are never shrunk or pruned, because their tables may need the instances.
func (p *applyPlan) tenants(d *documentSet) {
	var taken []string
	for _, name := range slices.Sorted(maps.Keys(d.tenants)) {
		doc := d.tenants[name]
		_, tunes, err := p.h.Placement.PlanTenant(doc.Document, taken)
		if err != nil {
			p.fail(doc, err)
			continue
		}
		object := rest.AppliedObject{Kind: "tenant", Name: name, Source: doc.Source, Action: applyNone}
		var cmd *pb.Command
		if len(tunes) > 0 {
			object.Action = applyChange
			cmd = &pb.Command{Body: &pb.Command_UpdateInstances{UpdateInstances: &pb.UpdateInstances{Instances: tunes}}}
		}
		for _, t := range tunes {
			taken = append(taken, t.Id)
			object.Differences = append(object.Differences, rest.Difference{Path: t.Id + ".tags", To: jsondoc.Encode(t.Tags.Tags)})
		}
		p.add(object, cmd)
	}
}

func (p *applyPlan) setting(name string, doc rest.ApplyDocument) {
	value := strings.Trim(string(doc.Document), `"`)
	if doc.Document[0] == '"' {
		if err := json.Unmarshal(doc.Document, &value); err != nil {
			p.fail(doc, err)
			return
		}
	}
	if err := settings.Check(name, value); err != nil {
		p.fail(doc, err)
		return
	}
	old := p.h.Cluster.State().Setting(name)
	object := rest.AppliedObject{Kind: "setting", Name: name, Source: doc.Source, Action: applyChange}
	switch old {
	case value:
		object.Action = applyNone
		p.add(object, nil)
		return
	case "":
		object.Action = applyCreate
		object.Differences = []rest.Difference{{Path: name, To: jsondoc.Encode(value)}}
	default:
		object.Differences = []rest.Difference{{Path: name, From: jsondoc.Encode(old), To: jsondoc.Encode(value)}}
	}
	p.add(object, &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: name, Value: value}}})
}

// prune plans the deletion of objects that none of the submitted documents defines. Only the kinds
// of object that appear in the documents are pruned, so applying only settings deletes no tables.
//
// Documents cannot define logical tables, so the schema of a logical table is never pruned, and
// pruning one of its physical tables is an error.
func (p *applyPlan) prune(d *documentSet) error {
	st := p.h.Cluster.State()
	if d.any.tables {
		for tab := range st.Tables() {
			if _, kept := d.tables[lookup.TypedName(tab)]; kept || tab.Name == clusterstate.QueryLogTable {
				continue
			}
			if err := tables.CheckNotInLogical(st, tab.Name, tab.Type); err != nil {
				return err
			}
			drop := &pb.DeleteTable{Name: tab.Name}
			if st.Counterpart(tab) != nil {
				drop.Type = tab.Type
			}
			info := p.h.Reporter.TableInfo(tab, nil)
			p.add(rest.AppliedObject{
				Kind:   "table",
				Name:   lookup.TypedName(tab),
				Action: applyDelete,
				Note:   fmt.Sprintf("with %s, %s", plural.Count(info.Segments, "segment"), plural.Count(info.Rows, "sealed row")),
			},
				&pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: drop}})
		}
	}
	if d.any.schemas {
		names := append(d.tableNames(), clusterstate.QueryLogTable)
		for s := range st.Schemas() {
			_, kept := d.schemas[s.Name]
			if kept || slices.Contains(names, s.Name) || !d.any.tables && st.TableByName(s.Name) != nil || tables.FindLogical(st, s.Name) != nil {
				continue
			}
			p.add(rest.AppliedObject{Kind: "schema", Name: s.Name, Action: applyDelete},
				&pb.Command{Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: s.Name}}})
		}
	}
	if d.any.settings {
		for name, value := range st.Settings() {
			if _, kept := d.settings[name]; !kept && !clusterstate.InternalSetting(name) {
				p.add(rest.AppliedObject{
					Kind:        "setting",
					Name:        name,
					Action:      applyDelete,
					Differences: []rest.Difference{{Path: name, From: jsondoc.Encode(value)}},
				},
					&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: name, Deleted: true}}})
			}
		}
	}
	return nil
}

// commit applies the plan atomically, and then the role changes in a second log entry.
func (p *applyPlan) commit(ctx context.Context) error {
	if err := p.h.Cluster.ProposeBatch(ctx, p.cmds); err != nil {
		return err
	}
	if len(p.cmds) > 0 {
		p.h.Log.Info("documents applied", "changes", len(p.cmds))
	}
	return p.commitRoles(ctx)
}

// postApply reconciles the cluster with the submitted documents. It is idempotent.
func (h *Handlers) postApply(r *http.Request) (any, error) {
	var flags [3]bool
	for i, name := range []string{"dryRun", "prune", "force"} {
		var err error
		if flags[i], err = httpapi.BoolParam(r, name, false); err != nil {
			return nil, err
		}
	}
	var req ApplyRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	d := indexDocuments(req.Documents)
	p := &applyPlan{h: h, drop: flags[2], errs: d.errs, objects: []rest.AppliedObject{}}
	p.plan(r, d)
	if err := errors.Join(p.errs...); err != nil {
		return nil, api.Errorf(http.StatusBadRequest, "nothing was changed: %s", apierr.OneLine(err))
	}
	if flags[1] {
		if err := p.prune(d); err != nil {
			return nil, err
		}
	}
	if !flags[0] {
		if err := p.commit(r.Context()); err != nil {
			return nil, err
		}
	}
	return rest.ApplyResult{DryRun: flags[0], Changed: len(p.cmds) > 0 || p.changesRoles, Objects: p.objects}, nil
}

func (h *Handlers) applyRoutes() []httpapi.Route {
	return []httpapi.Route{{Method: "POST", Path: "/v1/apply", Summary: "Apply schemas, table configs, roles and clusterConfigs atomically",
		In: ApplyRequest{}, Out: rest.ApplyResult{}, Handle: h.postApply, Params: [][2]string{
			{"dryRun", "if true, show the differences without applying them"},
			{"prune", "if true, delete objects that no document defines, for the kinds of object that appear in the documents"},
			{"force", "if true, allow dropping columns from live tables"},
		}}}
}
