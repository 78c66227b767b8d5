package catalog

import (
	"cmp"
	"encoding/json"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Viewer is the session of every query that reads the catalog. Rights is not part of fn.Session
// because package fn does not depend on package access.
type Viewer interface {
	fn.Session
	Rights() *access.Rights
}

// rightsOf returns the privileges of the querying session, or nil without a session. It panics if
// the session is not a Viewer, because nil would disclose everything.
func rightsOf(ctx *fn.Context) *access.Rights {
	if ctx.Session == nil {
		return nil
	}
	return ctx.Session.(Viewer).Rights()
}

// role is a role with its object id.
type role struct {
	*pb.User
	oid uint32
}

// people are the roles of one snapshot, and what they may do.
type people struct {
	model *access.Model
	roles []role // those of the state by name, then the predefined ones
	oids  map[string]uint32
	names map[uint32]string
	// admin is the first administrator. It has the object id of PostgreSQL's bootstrap user, and stands as the
	// owner of what has none.
	admin string
}

func (c *Catalog) newPeople(users []*pb.User, objects []*pb.SQLObject) *people {
	p := &people{oids: map[string]uint32{}, names: map[uint32]string{oidDatabaseOwner: databaseOwner}}
	p.model = access.New(slices.Values(users), slices.Values(objects), c.model.Load())
	c.model.Store(p.model)
	users = p.model.Roles()
	if !slices.ContainsFunc(users, (*pb.User).GetAdmin) {
		users = append(users, &pb.User{Name: "admin", Admin: true})
	}
	for _, name := range access.PredefinedRoles() {
		users = append(users, &pb.User{Name: name, NoLogin: true, Limited: true})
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

func (c *Catalog) roles() []role { return c.snapshot().people().roles }

// roleOID returns the object id of a role, 0 for PUBLIC and for a name of none.
func (s *snapshot) roleOID(name string) uint32 { return s.people().oids[name] }

// RoleName returns the name of a role.
func (c *Catalog) RoleName(oid uint32) (string, bool) {
	name, ok := c.snapshot().people().names[oid]
	return name, ok
}

// LookupRole finds the object id of a role.
func (c *Catalog) LookupRole(name string) (oid uint32, ok bool) {
	oid, ok = c.snapshot().people().oids[name]
	return oid, ok
}

// Access returns the roles, privileges and policies that belong to the tables of now.
func (c *Catalog) Access() *access.Model { return c.snapshot().people().model }

// protected returns an entry as what privileges are granted on; ok is false for nil, and for what is the session's own.
func (e *entry) protected() (o access.Object, ok bool) {
	if e == nil || e.temp != nil || e.space == tempSpace {
		return o, false
	}
	o = access.Object{Kind: access.Table, ID: ObjectID(e.oid), Name: e.name, Schema: e.space}
	if e.seq != nil {
		o.Kind = access.Sequence
	}
	if e.stored() {
		o.Tenant = cmp.Or(e.table.Config.ServerTenant, schema.DefaultTenant)
	}
	return o, true
}

// Protected returns a relation, function or schema as what privileges are granted on. ok is false for those of the
// system, and for temporary ones.
func (c *Catalog) Protected(oid uint32) (access.Object, bool) {
	s := c.snapshot()
	if e := s.byOID[oid]; e != nil {
		return e.protected()
	}
	if o := s.objects[ObjectID(oid)]; o != nil && o.Kind == KindFunction {
		return access.Object{Kind: access.Function, ID: o.Id, Name: o.name, Schema: o.space}, true
	}
	if name, ok := s.spaceName(oid); ok && name != tempSpace && c.virtual[name] == nil {
		return s.people().model.Schema(name), true
	}
	return access.Object{}, false
}

// ProtectedTable is Protected for the raw name of a table or view.
func (c *Catalog) ProtectedTable(raw string) (access.Object, bool) {
	e, _ := c.snapshot().find(raw, false)
	return e.protected()
}

// OID returns the object id in SQL of a table or object of the cluster's state.
func OID(id uint32) uint32 { return tableOID(id) }

// TableID returns the id of a table by its raw name, also of one that no statement can name; 0 if there is none.
func (c *Catalog) TableID(raw string) uint32 {
	tables, _ := c.src.Tables()
	if i := slices.IndexFunc(tables, func(t *schema.Table) bool { return t.Name == raw }); i >= 0 {
		return tables[i].ID
	}
	return 0
}

// MadeOf returns the relations that a materialized view with rows of its own has them from, and its query as a relation.
// Both are nil for anything else. The query of one of Pinot's is for the cluster alone: its relation is refused.
func (c *Catalog) MadeOf(oid uint32) (from []access.Object, query *plan.Relation, err error) {
	s := c.snapshot()
	e := s.byOID[oid]
	if e == nil || e.store == nil && e.pinotQuery() == "" {
		return nil, nil, nil
	}
	for _, id := range s.withSources(ObjectID(oid))[1:] {
		if o, ok := s.byOID[tableOID(id)].protected(); ok {
			from = append(from, o)
		}
	}
	if e.store == nil {
		refused := sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for materialized view %s: it is computed from rows or values that are hidden from you", e.name)
		return from, &plan.Relation{Refused: refused.WithHint("Create a policy on the materialized view itself. If its source table has masks but no row policies, a mask on the view is sufficient.")}, nil
	}
	query, err = c.queryOf(e)
	return from, query, err
}

// pinotQuery returns the query of a table that is a materialized view of Pinot, "" for any other relation.
func (e *entry) pinotQuery() string {
	if e == nil || !e.stored() {
		return ""
	}
	return e.table.Config.Tasks[schema.TaskMaterializedView][schema.ViewQuery]
}

// withSources is withUsed of one relation that also follows the queries of Pinot's views. A name in these counts in all schemas.
func (s *snapshot) withSources(id uint32) []uint32 {
	ids := s.withUsed([]uint32{id})
	for i := 0; i < len(ids); i++ {
		text := s.byOID[tableOID(ids[i])].pinotQuery()
		if text == "" {
			continue
		}
		names, _ := plan.TableNames(text) // the controller has refused what is no SQL
		for _, e := range s.entries {
			if schema.Mentioned(names, e.name) && !slices.Contains(ids, ObjectID(e.oid)) {
				ids = s.withUsed(append(ids, ObjectID(e.oid)))
			}
		}
	}
	return ids
}

// PolicyDefinition is what the state keeps of a policy, as JSON.
type PolicyDefinition struct {
	access.Policy
	Refs []Ref `json:"refs,omitempty"`
}

// Policy returns what the state has of a policy.
func (c *Catalog) Policy(id uint32) (*pb.SQLObject, *PolicyDefinition, error) {
	o, def := c.snapshot().objects[id], &PolicyDefinition{}
	if o == nil {
		return nil, nil, sqlerr.New(sqlerr.SerializationFailure, "a policy was concurrently dropped")
	}
	return o.SQLObject, def, json.Unmarshal(o.SQLObject.Definition, def)
}

// Rule returns an expression of a policy as the planner takes it.
func (c *Catalog) Rule(p *access.Policy, text string, t *schema.Table) (*plan.RowRule, error) {
	o := c.snapshot().objects[p.ID]
	if o == nil {
		return nil, sqlerr.New(sqlerr.SerializationFailure, "policy %q was concurrently dropped", p.Name)
	}
	if rule, ok := o.rules.Load(text); ok {
		return rule.(*plan.RowRule), nil
	}
	rule, _, err := plan.ReadRule(text, t)
	if err != nil {
		return nil, err
	}
	rule.What, rule.Reads, rule.Catalog = PolicyTitle(p), p.Reads, &definedCatalog{c, o.Refs}
	o.rules.Store(text, rule)
	return rule, nil
}

// PolicyTitle names a policy or a mask in messages.
func PolicyTitle(p *access.Policy) string {
	if p.Mask != nil {
		return "mask " + pgtype.QuoteIdent(p.Name)
	}
	return "policy " + pgtype.QuoteIdent(p.Name)
}

// mayScan refuses relations of the schema system that are about the cluster, unless the session monitors that.
func mayScan(rights *access.Rights, d *relDef) error {
	if _, ofTables := d.index["table_name"]; ofTables || d.name == "commits" || rights.Can(access.Monitor) {
		return nil
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for view %s", d.name).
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

// ofTheSystem are the privileges of everybody on what the system has, by the kind in has_…_privilege.
var ofTheSystem = map[string]access.Privileges{
	"table": access.Select, "any_column": access.Select, "column": access.Select, "function": access.Execute,
	"schema": access.Usage, "type": access.Usage, "language": access.Usage,
}

// Allowed answers has_table_privilege and its like. known is false for a column that is not there.
func (c *Catalog) Allowed(rights *access.Rights, q fn.PrivilegeCheck) (allowed, known bool) {
	want, _ := access.Named(q.Privilege)
	o, protected := c.Protected(q.Object)
	if q.Kind == "database" {
		o, protected = access.Cluster, true
	}
	if !protected {
		own := c.snapshot().byOID[q.Object] != nil // a temporary table
		return rights.Superuser() || own || !q.Option && ofTheSystem[q.Kind].Has(want), true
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
		if _, can := rights.Grantor(o, id, want); q.Option {
			return can == want
		}
		return rights.On(o, id).Has(want) || o.Kind == access.Database && rights.Can(want)
	}), len(columns) > 0
}
