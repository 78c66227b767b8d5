package tables

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

// A Pinot logical table is stored as a view: the UNION ALL of its physical tables, with the
// original config in its definition. Brokers treat it as an ordinary view, including privileges and
// dependencies.

const kindView = "view"

// LogicalView is the stored definition of the view that implements a logical table. It has the JSON
// form of the broker's catalog.Definition, plus Pinot's config.
type LogicalView struct {
	SQL     string               `json:"sql"`
	Columns []viewColumn         `json:"columns"`
	Refs    []viewRef            `json:"refs"`
	Config  *schema.LogicalTable `json:"logicalTable"`
}

type viewColumn struct {
	ID   uint32 `json:"id,omitempty"`
	Name string `json:"name"`
	Type string `json:"type,omitempty"`
}

// viewRef binds a name in the query to table and column IDs, so that it survives renames.
type viewRef struct {
	Name    string       `json:"name"`
	ID      uint32       `json:"id"`
	Columns []viewColumn `json:"columns"`
}

// LogicalTable is a logical table's view and its config, with current table names.
type LogicalTable struct {
	Object *pb.SQLObject
	Config *schema.LogicalTable
}

// LogicalTables returns all logical tables.
func LogicalTables(st *state.State) (out []LogicalTable) {
	for o := range st.Objects() {
		var v LogicalView
		if o.Kind != kindView || json.Unmarshal(o.Definition, &v) != nil || v.Config == nil {
			continue
		}
		v.Config.Name = o.Name
		v.Config.Rename(func(name string) string {
			raw, typ := schema.SplitTableName(name)
			for _, r := range v.Refs {
				if tab := st.Table(r.ID); tab != nil && (r.Name == name || r.Name == raw) {
					return tab.Name + "_" + string(typ)
				}
			}
			return name
		})
		out = append(out, LogicalTable{o, v.Config})
	}
	return out
}

// FindLogical returns a logical table, nil if there is none.
func FindLogical(st *state.State, name string) *LogicalTable {
	for _, t := range LogicalTables(st) {
		if t.Config.Name == name {
			return &t
		}
	}
	return nil
}

// CheckLogicalOwner requires the owner or an administrator, because the view reads with its owner's
// privileges.
func (mgr *Manager) CheckLogicalOwner(ctx context.Context, t *LogicalTable) error {
	privileges := mgr.Authz.Privileges(ctx)
	if auth.IsAdmin(ctx) || privileges.Owns(access.Object{Kind: access.Table, ID: t.Object.Id}) {
		return nil
	}
	return api.Errorf(http.StatusForbidden,
		"permission denied for logical table %q: user %q is neither its owner nor an administrator",
		t.Config.Name, auth.User(ctx))
}

// DefineLogical returns the command that creates a logical table with the columns of s, or replaces
// old.
func (mgr *Manager) DefineLogical(ctx context.Context, config *schema.LogicalTable, s *schema.Schema, old *LogicalTable) (*pb.Command, error) {
	next := &pb.SQLObject{Kind: kindView, Name: config.Name, Owner: auth.User(ctx)}
	put := &pb.PutObject{Object: next}
	cmd := &pb.Command{Body: &pb.Command_PutObject{PutObject: put}}
	if old != nil {
		err := mgr.CheckLogicalOwner(ctx, old)
		if err == nil {
			s, err = inOldOrder(s, old)
		}
		if err != nil {
			return nil, err
		}
		next.Id, next.Owner, next.CreatedMicros, put.ExpectedVersion = old.Object.Id, old.Object.Owner, old.Object.CreatedMicros, old.Object.Version
	} else if !auth.IsAdmin(ctx) {
		cmd.Owner = auth.User(ctx)
	}
	u := &tableUnion{st: mgr.Cluster.State(), schema: s, view: LogicalView{Config: config}, tables: map[string]*schema.Table{}}
	if u.define(); len(u.errs) > 0 {
		return nil, apierr.Invalid("logical table %s: %s", config.Name, apierr.OneLine(errors.Join(u.errs...)))
	}
	next.Definition, next.Uses = jsondoc.Encode(u.view), slices.Compact(slices.Sorted(slices.Values(u.uses)))
	return cmd, nil
}

// tableUnion builds the view of a logical table.
type tableUnion struct {
	st     *state.State
	schema *schema.Schema
	tables map[string]*schema.Table // physical tables, by name including the type suffix
	view   LogicalView
	uses   []uint32
	errs   []error
}

func (u *tableUnion) fail(format string, args ...any) {
	u.errs = append(u.errs, fmt.Errorf(format, args...))
}

func (u *tableUnion) define() {
	config := u.view.Config
	offline, realtime := config.Of(schema.Offline), config.Of(schema.Realtime)
	for _, name := range slices.Concat(offline, realtime) {
		u.resolve(name)
	}
	if len(u.errs) > 0 {
		return
	}
	var names, parts []string
	for _, f := range u.schema.Fields {
		names = append(names, sqlquote.Ident(f.Name))
		u.view.Columns = append(u.view.Columns, viewColumn{Name: f.Name, Type: f.Type.String()})
	}
	read := func(name string, t *schema.Table, where string) {
		parts = append(parts, "SELECT "+strings.Join(names, ", ")+" FROM "+u.refer(name, t)+where)
	}
	var older, later string
	// If the physical tables are all matching OFFLINE and REALTIME pairs, query each pair as one
	// hybrid table. It applies its own time boundary, so the view needs no time predicates.
	if u.paired() {
		for _, name := range offline {
			read(u.tables[name].Name, u.tables[name], "")
		}
		offline, realtime = nil, nil
	} else if config.Hybrid() {
		older, later = u.boundaryPredicates()
	}
	for _, name := range offline {
		read(name, u.tables[name], older)
	}
	for _, name := range realtime {
		read(name, u.tables[name], later)
	}
	u.view.SQL = strings.Join(parts, "\nUNION ALL ")
}

// resolve looks up a physical table and checks its columns.
func (u *tableUnion) resolve(name string) {
	raw, typ := schema.SplitTableName(name)
	tab := u.st.TableOfType(raw, string(typ))
	if tab == nil || tab.Name != raw {
		u.fail("table %q does not exist", name)
		return
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		u.errs = append(u.errs, err)
		return
	}
	if want := u.view.Config.BrokerTenant; want != "" && want != clusterstate.BrokerTenant(tab) {
		u.fail("brokerTenant: %s is served by broker tenant %s, but the logical table specifies %s", name, clusterstate.BrokerTenant(tab), want)
	}
	for _, f := range u.schema.Fields {
		if at := def.Schema.Index(f.Name); at < 0 {
			u.fail("%s has no column %q: add it to schema %q", name, f.Name, raw)
		} else if has := def.Schema.Fields[at].Type; has != f.Type {
			u.fail("column %q of %s has type %s, but the logical table requires %s", f.Name, name, has, f.Type)
		}
	}
	u.tables[name] = def
	for _, part := range u.st.TablesNamed(raw) {
		u.uses = append(u.uses, part.Id)
	}
}

// refer records a table reference and returns its quoted name.
func (u *tableUnion) refer(name string, t *schema.Table) string {
	if !slices.ContainsFunc(u.view.Refs, func(r viewRef) bool { return r.Name == name }) {
		ref := viewRef{Name: name, ID: t.ID}
		for _, f := range t.Schema.Fields {
			ref.Columns = append(ref.Columns, viewColumn{ID: f.ID, Name: f.Name})
		}
		u.view.Refs = append(u.view.Refs, ref)
	}
	return sqlquote.Ident(name)
}

// paired reports whether the physical tables consist only of complete hybrid pairs.
func (u *tableUnion) paired() bool {
	for _, t := range u.tables {
		if u.tables[t.Name+"_"+string(schema.Offline)] == nil || u.tables[t.Name+"_"+string(schema.Realtime)] == nil {
			return false
		}
	}
	return true
}

// boundaryPredicates returns the WHERE clauses for the OFFLINE and REALTIME tables. As in Pinot, the boundary
// is the minimum over the configured OFFLINE tables of the newest row minus a day or an hour. If
// those are empty, only the REALTIME tables are read.
func (u *tableUnion) boundaryPredicates() (older, later string) {
	config := u.view.Config
	column := u.tables[config.RefOffline].Config.TimeColumn
	at := u.schema.Index(column)
	if at < 0 || !u.schema.Fields[at].IsEpochBased() || u.schema.Fields[at].Type.ID == schema.TypeDate {
		u.fail("time column %q of %s cannot define the time boundary: it must be a timestamp or epoch column in the logical table's schema",
			column, config.RefOffline)
		return "", ""
	}
	var ends []string
	for _, name := range config.Boundary.Parameters.Tables {
		t, f := u.tables[name], &u.schema.Fields[at]
		step := fmt.Sprint(-f.Earlier(0, boundaryMargin(t)))
		if f.Type.IsTime() {
			step = fmt.Sprintf("INTERVAL '%d hours'", boundaryMargin(t)/time.Hour)
		}
		ends = append(ends, fmt.Sprintf("SELECT max(%s) - %s AS t FROM %s AS %s",
			sqlquote.Ident(column), step, u.refer(name, t), sqlquote.Ident(schema.BoundaryAlias)))
	}
	from := " FROM (" + strings.Join(ends, " UNION ALL ") + ") AS ends)"
	never := "-1"
	if u.schema.Fields[at].Type.IsTime() {
		never = "'0001-01-01'"
	}
	return fmt.Sprintf(" WHERE %s <= (SELECT min(t)%s", sqlquote.Ident(column), from),
		fmt.Sprintf(" WHERE %s > (SELECT coalesce(min(t), %s)%s", sqlquote.Ident(column), never, from)
}

// inOldOrder returns s with the logical table's existing columns first, in their current order,
// because column grants on a view are positional. It rejects dropped or retyped columns.
func inOldOrder(s *schema.Schema, old *LogicalTable) (*schema.Schema, error) {
	var was LogicalView
	if err := json.Unmarshal(old.Object.Definition, &was); err != nil {
		return nil, err
	}
	out, rest := &schema.Schema{}, slices.Clone(s.Fields)
	for _, c := range was.Columns {
		at := slices.IndexFunc(rest, func(f schema.Field) bool { return f.Name == c.Name && f.Type.String() == c.Type })
		if at < 0 {
			return nil, apierr.Conflict("logical table %q uses column %q with type %s, so the column's type cannot be changed", old.Config.Name, c.Name, c.Type)
		}
		out.Fields = append(out.Fields, rest[at])
		rest = slices.Delete(rest, at, at+1)
	}
	out.Fields = append(out.Fields, rest...)
	return out, nil
}

// CheckNotInLogical rejects deleting a table that a logical table uses.
func CheckNotInLogical(st *state.State, name, typ string) error {
	for _, t := range LogicalTables(st) {
		for _, tab := range st.TablesNamed(name) {
			if _, has := t.Config.Tables[lookup.TypedName(tab)]; has && (typ == "" || typ == tab.Type) {
				return apierr.Conflict("%s is part of logical table %q: remove it from the logical table first", lookup.TypedName(tab), t.Config.Name)
			}
		}
	}
	return nil
}
