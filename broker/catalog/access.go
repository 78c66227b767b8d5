package catalog

import (
	"cmp"
	"encoding/json"
	"hash/fnv"
	"slices"
	"strings"
	"weak"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/rls"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/security/access"
)

// Viewer is the interface that a session must implement to query the catalog. Rights is not part of
// fn.Session because package fn does not depend on package access.
type Viewer interface {
	fn.Session
	Privileges() *access.EffectivePrivileges
}

// sessionPrivileges returns the privileges of the querying session, or nil if there is no session.
// It panics if the session does not implement Viewer, because callers treat nil as unrestricted
// access.
func sessionPrivileges(ctx *fn.Context) *access.EffectivePrivileges {
	if ctx.Session == nil {
		return nil
	}
	return ctx.Session.(Viewer).Privileges()
}

// role is a role with its OID.
type role struct {
	*pb.User
	oid uint32
}

// roleSet holds the roles and privileges of one catalog snapshot.
type roleSet struct {
	model *access.Model
	roles []role // user-defined roles sorted by name, then predefined roles
	oids  map[string]uint32
	names map[uint32]string
	// admin is the first administrator. It has the OID of PostgreSQL's bootstrap user and is shown
	// as the owner of unowned objects.
	admin string
}

func (c *Catalog) newRoleSet(users []*pb.User, objects []*pb.SQLObject) *roleSet {
	p := &roleSet{oids: map[string]uint32{}, names: map[uint32]string{oidDatabaseOwner: databaseOwner}}
	if c.base != nil {
		p.model = access.New(slices.Values(users), slices.Values(objects), c.base.Access())
	} else {
		p.model = access.New(slices.Values(users), slices.Values(objects), c.model.Load())
		c.model.Store(p.model)
	}
	users = p.model.Roles()
	if !slices.ContainsFunc(users, (*pb.User).GetAdmin) {
		users = append(users, &pb.User{Name: "admin", Admin: true})
	}
	for _, name := range access.PredefinedRoles() {
		users = append(users, &pb.User{Name: name, NoLogin: true})
	}
	for _, u := range users {
		h := fnv.New32a()
		h.Write([]byte(u.Name))
		r := role{u, 1<<31 | h.Sum32()>>1 + 1}
		if u.Admin && p.admin == "" {
			p.admin, r.oid = u.Name, oidOwner
		}
		p.roles, p.oids[u.Name], p.names[r.oid] = append(p.roles, r), r.oid, u.Name
	}
	return p
}

func (c *Catalog) roles() []role { return c.snapshot().roleSet().roles }

// roleOID returns the OID of a role, or 0 for PUBLIC or an unknown name.
func (s *snapshot) roleOID(name string) uint32 { return s.roleSet().oids[name] }

// RoleName returns the name of a role.
func (c *Catalog) RoleName(oid uint32) (string, bool) {
	name, ok := c.snapshot().roleSet().names[oid]
	return name, ok
}

// LookupRole finds the OID of a role.
func (c *Catalog) LookupRole(name string) (oid uint32, ok bool) {
	oid, ok = c.snapshot().roleSet().oids[name]
	return oid, ok
}

// Access returns the roles, privileges and policies of the current snapshot.
func (c *Catalog) Access() *access.Model { return c.snapshot().roleSet().model }

// protected returns the access.Object on which privileges for e are checked. ok is false if e is
// nil or temporary.
func (e *entry) protected() (o access.Object, ok bool) {
	if e == nil || e.temp != nil || e.namespace == tempSpace {
		return o, false
	}
	o = access.Object{Kind: access.Table, ID: ObjectID(e.oid), Name: e.name, Schema: e.namespace}
	if e.seq != nil {
		o.Kind = access.Sequence
	}
	if e.isTable() {
		o.Tenant = cmp.Or(e.table.Config.ServerTenant, schema.DefaultTenant)
	}
	return o, true
}

// Protected returns the access.Object on which privileges for a relation, function or schema are
// checked. It returns false for built-in and temporary objects.
func (c *Catalog) Protected(oid uint32) (access.Object, bool) {
	s := c.snapshot()
	if e := s.byOID[oid]; e != nil {
		return e.protected()
	}
	if o := s.objects[ObjectID(oid)]; o != nil && o.Kind == KindFunction {
		return access.Object{Kind: access.Function, ID: o.Id, Name: o.name, Schema: o.namespace}, true
	}
	if name, ok := s.namespaceName(oid); ok && name != tempSpace && defsBySchema()[name] == nil {
		return s.roleSet().model.Schema(name), true
	}
	return access.Object{}, false
}

// ProtectedStorage is like Protected, but returns the relation whose rows are stored in the table
// with the given ID: that table, its hybrid table or a materialized view.
func (c *Catalog) ProtectedStorage(table uint32) (access.Object, bool) {
	return c.entryOfStorage(table).protected()
}

// entryOfStorage returns the relation whose rows are stored in the table with the given ID, or nil.
func (c *Catalog) entryOfStorage(table uint32) *entry {
	s := c.snapshot()
	return cmp.Or(s.entryByID(table), s.byStoreID[table])
}

// ProtectedTable is like Protected, but looks up a table or view by its name in the cluster state.
func (c *Catalog) ProtectedTable(raw string) (access.Object, bool) {
	e, _ := c.snapshot().find(raw, false)
	return e.protected()
}

// OID converts the ID of a table or object in the cluster state to its SQL OID.
func OID(id uint32) uint32 { return tableOID(id) }

// TableID returns the ID of the table that has the given name in the cluster state, or 0. It also
// finds tables that are hidden from SQL.
func (c *Catalog) TableID(raw string) uint32 {
	tables := c.snapshot().tables
	if i := slices.IndexFunc(tables, func(t *schema.Table) bool { return t.Name == raw }); i >= 0 {
		return tables[i].ID
	}
	return 0
}

// MaterializedSources returns the source relations and the defining query of a materialized view
// that stores its rows in a separate table, or nil for any other relation. If the view is defined
// the Pinot way instead of by CREATE MATERIALIZED VIEW, sessions cannot run its query, so query
// holds only a permission error in ReadErr. The sources include those of earlier refreshes.
func (c *Catalog) MaterializedSources(oid uint32) (from []access.Object, query *plan.Relation, err error) {
	s := c.snapshot()
	e := s.byOID[oid]
	if e == nil || e.store == nil && e.pinotQuery() == "" {
		return nil, nil, nil
	}
	from = s.sourcesOf(ObjectID(oid), true)
	if e.store == nil {
		refused := sqlerr.New(sqlerr.InsufficientPrivilege,
			"permission denied for materialized view %s: it is computed from rows or values that are hidden from you", e.name)
		return from, &plan.Relation{
			ReadErr: refused.WithHint("Create a policy on the materialized view itself. " +
				"If its source table has masks but no row policies, a mask on the view is sufficient."),
		}, nil
	}
	query, err = c.queryOf(e)
	return from, query, err
}

// pinotQuery returns the defining query if e is a Pinot materialized view, and otherwise "".
func (e *entry) pinotQuery() string {
	if e == nil || !e.isTable() {
		return ""
	}
	return e.table.Config.Tasks[schema.TaskMaterializedView][schema.ViewQuery]
}

// RefreshSources returns the relations from which a refresh would compute the rows of a materialized view.
func (c *Catalog) RefreshSources(oid uint32) []access.Object {
	return c.snapshot().sourcesOf(ObjectID(oid), false)
}

// sourcesOf returns the relations on which a view depends, and the recorded sources of the materialized views
// among them. If stored is true, it adds those of the view itself.
func (s *snapshot) sourcesOf(view uint32, stored bool) (from []access.Object) {
	for _, id := range s.withSources(view) {
		if id == view && !stored {
			continue
		}
		if o, ok := s.byOID[tableOID(id)].protected(); ok && id != view && !slices.Contains(from, o) {
			from = append(from, o)
		}
		recorded, _ := s.roleSet().model.Sources(id)
		for _, source := range recorded {
			o, ok := s.byOID[tableOID(source)].protected()
			if !ok {
				o = access.Object{Kind: access.Table, ID: source, Dropped: true}
			}
			if source != view && !slices.Contains(from, o) {
				from = append(from, o)
			}
		}
	}
	return from
}

// withSources returns id and the IDs of its transitive dependencies. Unlike withDependencies, it
// also includes the source tables of Pinot materialized views, which it finds by parsing their SQL.
// A table name in that SQL matches the tables of that name in every schema.
func (s *snapshot) withSources(id uint32) []uint32 {
	ids := s.withDependencies([]uint32{id})
	for i := 0; i < len(ids); i++ {
		text := s.byOID[tableOID(ids[i])].pinotQuery()
		if text == "" {
			continue
		}
		names, _ := sqltree.TableNames(text) // the controller has validated the SQL
		for _, e := range s.entries {
			if schema.Mentioned(names, e.name) && !slices.Contains(ids, ObjectID(e.oid)) {
				ids = s.withDependencies(append(ids, ObjectID(e.oid)))
			}
		}
	}
	return ids
}

// PolicyDefinition is the JSON form of a policy in the cluster state.
type PolicyDefinition struct {
	access.Policy
	Refs []Ref `json:"refs,omitempty"`
}

// Policy returns a stored policy, or a serialization failure if it has been dropped.
func (c *Catalog) Policy(id uint32) (*pb.SQLObject, *PolicyDefinition, error) {
	o, def := c.snapshot().objects[id], &PolicyDefinition{}
	if o == nil {
		return nil, nil, sqlerr.New(sqlerr.SerializationFailure, "a policy was concurrently dropped")
	}
	return o.SQLObject, def, json.Unmarshal(o.SQLObject.Definition, def)
}

// Rule parses a policy expression for the planner. The result is cached and shared.
func (c *Catalog) Rule(p *access.Policy, text string, t *schema.Table) (*plan.RowRule, error) {
	o := c.snapshot().objects[p.ID]
	if o == nil {
		return nil, sqlerr.New(sqlerr.SerializationFailure, "policy %q was concurrently dropped", p.Name)
	}
	if cached, ok := o.rules.Load(text); ok {
		if rule := cached.(weak.Pointer[plan.RowRule]).Value(); rule != nil {
			return rule, nil
		}
	}
	rule, _, err := rls.ReadRule(text, t)
	if err != nil {
		return nil, err
	}
	rule.What, rule.Reads, rule.Qualifier, rule.Catalog = PolicyTitle(p), p.Reads, p.Qualifier, &boundCatalog{c, o.Refs}
	o.rules.Store(text, weak.Make(rule))
	return rule, nil
}

// PolicyTitle names a policy or a mask in messages.
func PolicyTitle(p *access.Policy) string {
	if p.Mask != nil {
		return "mask " + pgtype.QuoteIdent(p.Name)
	}
	return "policy " + pgtype.QuoteIdent(p.Name)
}

// mayScan requires the MONITOR privilege for system tables that describe the cluster rather than
// tables.
func mayScan(privileges *access.EffectivePrivileges, d *relationDef) error {
	if _, ofTables := d.Index["table_name"]; ofTables || privileges.Can(access.Monitor) {
		return nil
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for view %s", d.Name).
		WithHint("This view requires the MONITOR privilege on the database. Members of role %s have that privilege.", access.Analyst)
}

// ProtectedIn returns the objects of a kind in a schema.
func (c *Catalog) ProtectedIn(space string, kind access.Kind) (out []access.Object) {
	s := c.snapshot()
	for _, e := range s.entries {
		if o, ok := e.protected(); ok && o.Schema == space && o.Kind == kind {
			out = append(out, o)
		}
	}
	for _, f := range c.Objects() {
		if o, ok := c.Protected(tableOID(f.Id)); ok && f.Kind == KindFunction && o.Schema == space && o.Kind == kind {
			out = append(out, o)
		}
	}
	return out
}

// builtinPrivileges lists the privileges that every user has on built-in objects. The key names the
// SQL function that asks, for example "table" for has_table_privilege.
var builtinPrivileges = map[string]access.Privileges{
	"table": access.Select, "any_column": access.Select, "column": access.Select, "function": access.Execute,
	"schema": access.Usage, "type": access.Usage, "language": access.Usage,
}

// Allowed implements the has_*_privilege functions. known is false if the column does not exist.
func (c *Catalog) Allowed(privileges *access.EffectivePrivileges, q fn.PrivilegeCheck) (allowed, known bool) {
	want, _ := access.Named(q.Privilege)
	o, protected := c.Protected(q.Object)
	if q.Kind == "database" {
		o, protected = access.Cluster, true
	}
	if !protected {
		own := c.snapshot().byOID[q.Object] != nil // a user relation without an ACL is the session's own temporary table
		return privileges.Superuser() || own || !q.Option && builtinPrivileges[q.Kind].Has(want), true
	}
	columns := []uint32{0}
	if e := c.snapshot().byOID[q.Object]; e != nil && strings.HasSuffix(q.Kind, "column") {
		columns = nil
		for i, f := range e.table.Schema.Fields {
			if q.Kind == "any_column" || f.Name == q.Column || i+1 == q.Number {
				columns = append(columns, f.ID)
			}
		}
	}
	return slices.ContainsFunc(columns, func(id uint32) bool {
		if _, can := privileges.Grantor(o, id, want); q.Option {
			return can == want
		}
		if o.Kind == access.Database && want&(access.Operate|access.Keys|access.Audit|access.Erase) != 0 {
			return privileges.Can(want) // a token can lack these although they were granted to its role
		}
		return privileges.On(o, id).Has(want) || o.Kind == access.Database && privileges.Can(want)
	}), len(columns) > 0
}
