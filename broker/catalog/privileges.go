package catalog

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/broker/catalog/vtable"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// This file builds the catalog relations that show roles, privileges and policies.

func rolesRows(c *Catalog, _ *fn.Context, d *vtable.Def) (*column.Batch, error) {
	r := vtable.NewRowset(d, "rolname", "rolsuper", "rolcreaterole", "rolcreatedb", "oid", "rolcanlogin", "rolinherit", "rolbypassrls", "rolvaliduntil", "rolconnlimit")
	for _, u := range c.roles() {
		r.Add(u.Name, u.Admin, u.Admin || u.CreateRoles, u.Admin, u.oid, !u.NoLogin, !u.NoInherit, u.BypassRowSecurity, validUntil(u), access.ConnectionLimit(u.User))
	}
	r.Add(databaseOwner, false, false, false, oidDatabaseOwner, false, true, false, nil, -1)
	return r.Done(map[string]any{"rolreplication": false, "rolpassword": "********"}), nil
}

func validUntil(u role) any { return vtable.IfKnown(u.ValidUntilMicros != 0, u.ValidUntilMicros) }

func userRows(c *Catalog, _ *fn.Context, d *vtable.Def) (*column.Batch, error) {
	r := vtable.NewRowset(d, "usename", "usesysid", "usecreatedb", "usesuper", "usebypassrls", "valuntil")
	for _, u := range c.roles() {
		if !u.NoLogin {
			r.Add(u.Name, u.oid, u.Admin, u.Admin, u.BypassRowSecurity, validUntil(u))
		}
	}
	return r.Done(map[string]any{"userepl": false, "passwd": "********"}), nil
}

func memberRows(_ *Catalog, s *snapshot, d *vtable.Def) *column.Batch {
	r := vtable.NewRowset(d, "roleid", "member", "admin_option")
	for _, u := range s.roleSet().roles {
		for _, m := range access.Memberships(u.User) {
			r.Add(s.roleOID(m.Role), u.oid, m.Admin)
		}
	}
	return r.Done(map[string]any{"grantor": oidOwner})
}

func enabledRoleRows(_ *Catalog, ctx *fn.Context, d *vtable.Def) (*column.Batch, error) {
	r := vtable.NewRowset(d, "role_name")
	r.Add(ctx.User)
	if rights := rightsOf(ctx); rights != nil {
		for _, name := range rights.Roles() {
			if name != ctx.User {
				r.Add(name)
			}
		}
	}
	return r.Done(nil), nil
}

func applicableRoleRows(c *Catalog, ctx *fn.Context, d *vtable.Def) (*column.Batch, error) {
	r := vtable.NewRowset(d, "grantee", "role_name", "is_grantable")
	if rights := rightsOf(ctx); rights != nil {
		for _, name := range rights.Roles() {
			for _, m := range access.Memberships(c.Access().Role(name)) {
				r.Add(name, m.Role, vtable.YesNo(m.Admin))
			}
		}
	}
	return r.Done(nil), nil
}

// aclOf returns the ACL of a relation. It is empty for a temporary one.
func (s *snapshot) aclOf(e *entry) (acl access.ACL) {
	if o, ok := e.protected(); ok {
		acl, _ = s.roleSet().model.ACL(o)
	}
	return acl
}

// aclItems returns the grants on an object or column as aclitem[], or NULL for the default
// privileges.
func (s *snapshot) aclItems(acl *access.ACL, kind access.Kind, column uint32) any {
	if !slices.ContainsFunc(acl.Grants, func(g access.Grant) bool { return g.Column == column }) && (column != 0 || acl.Waived == 0) {
		return nil
	}
	return append([]string{}, acl.Items(kind, column, s.roleSet().admin, pgtype.QuoteIdent)...)
}

func (s *snapshot) ownerOID(acl *access.ACL) uint32 { return cmp.Or(s.roleOID(acl.Owner), oidOwner) }

// ownerName returns the name of the role that owns a relation.
func (s *snapshot) ownerName(e *entry) string { return cmp.Or(s.aclOf(e).Owner, s.roleSet().admin) }

// eachGrant calls f for each privilege that is granted on the relation or on the given column,
// restricted to the privileges in the mask some. A nil e stands for a built-in relation, which
// PUBLIC may read.
func (s *snapshot) eachGrant(e *entry, column uint32, some access.Privileges, f func(grantor, grantee, privilege, grantable string)) {
	acl := access.ACL{Grants: []access.Grant{{Role: access.Public, Privileges: access.Select}}}
	if e != nil {
		acl = s.aclOf(e)
	}
	owner, all := cmp.Or(acl.Owner, s.roleSet().admin), access.Table.All()&^acl.Waived
	for _, g := range append(acl.Grants, access.Grant{Role: owner, Privileges: all, Options: all}) {
		if g.Column != 0 && g.Column != column {
			continue
		}
		if g.Role == access.Public {
			g.Role = "PUBLIC"
		}
		for _, p := range (g.Privileges & some).Each() {
			f(cmp.Or(g.By, owner), g.Role, p.String(), vtable.YesNo(g.Options.Has(p)))
		}
	}
}

func privilegeRows(c *Catalog, s *snapshot, d *vtable.Def) *column.Batch {
	r := vtable.NewRowset(d, "table_schema", "table_name", "grantor", "grantee", "privilege_type", "is_grantable", "with_hierarchy")
	eachRelation(s, func(schemaName, name string, _, _ bool) {
		s.eachGrant(s.exact[schema.JoinSchema(schemaName, name)], 0, access.Table.All(), func(grantor, grantee, privilege, grantable string) {
			r.Add(schemaName, name, grantor, grantee, privilege, grantable, vtable.YesNo(privilege == "SELECT"))
		})
	})
	return r.Done(map[string]any{"table_catalog": c.src.Database()})
}

func columnPrivilegeRows(c *Catalog, s *snapshot, d *vtable.Def) *column.Batch {
	r := vtable.NewRowset(d, "table_schema", "table_name", "column_name", "grantor", "grantee", "privilege_type", "is_grantable")
	add := func(e *entry, id uint32, schemaName, table, name string) {
		s.eachGrant(e, id, access.OnColumns, func(grantor, grantee, privilege, grantable string) {
			r.Add(schemaName, table, name, grantor, grantee, privilege, grantable)
		})
	}
	for _, v := range s.defs {
		for i := range v.Cols {
			add(nil, 0, v.Schema, v.Name, v.Cols[i].Name)
		}
	}
	for _, e := range s.entries {
		if e.materialized() || e.seq != nil {
			continue
		}
		for i := range e.table.Schema.Fields {
			add(e, e.table.Schema.Fields[i].ID, e.namespace, e.name, e.table.Schema.Fields[i].Name)
		}
	}
	return r.Done(map[string]any{"table_catalog": c.src.Database()})
}

func defaultACLRows(_ *Catalog, s *snapshot, d *vtable.Def) *column.Batch {
	r := vtable.NewRowset(d, "oid", "defaclrole", "defaclnamespace", "defaclobjtype", "defaclacl")
	letters := map[access.Kind]string{access.Table: "r", access.Sequence: "S", access.Function: "f", access.Schema: "n"}
	for o, acl := range s.roleSet().model.ACLs() {
		if acl.For != "" {
			space, _ := s.namespaceOID(access.DefaultsSchema(o))
			r.Add(1<<29+r.Len(), s.roleOID(acl.For), space, letters[o.Kind], acl.Items(o.Kind, 0, acl.For, pgtype.QuoteIdent))
		}
	}
	return r.Done(nil)
}

// eachPolicy calls f for each column mask if masks is true, and otherwise for each row-level
// security policy.
func (s *snapshot) eachPolicy(masks bool, f func(e *entry, p *access.Policy)) {
	for _, p := range s.roleSet().model.Policies(0) {
		if e := s.byOID[tableOID(p.Table)]; e != nil && (p.Mask != nil) == masks {
			f(e, p)
		}
	}
}

func parenthesized(text string) any { return vtable.IfKnown(text != "", "("+text+")") }

func policyRows(_ *Catalog, s *snapshot, d *vtable.Def) *column.Batch {
	r := vtable.NewRowset(d, "oid", "polname", "polrelid", "polcmd", "polpermissive", "polroles", "polqual", "polwithcheck")
	letters := map[access.Privileges]string{access.Select: "r", access.Insert: "a", access.Update: "w", access.Delete: "d", access.AllCommands: "*"}
	s.eachPolicy(false, func(e *entry, p *access.Policy) {
		var roles []uint32
		for _, name := range p.Roles {
			roles = append(roles, s.roleOID(name))
		}
		r.Add(tableOID(p.ID), p.Name, e.oid, letters[p.Commands], !p.Restrictive, roles, parenthesized(p.Using), parenthesized(p.Check))
	})
	return r.Done(nil)
}

func policiesRows(_ *Catalog, s *snapshot, d *vtable.Def) *column.Batch {
	r := vtable.NewRowset(d, "schemaname", "tablename", "policyname", "permissive", "roles", "cmd", "qual", "with_check")
	s.eachPolicy(false, func(e *entry, p *access.Policy) {
		kind, command := "PERMISSIVE", p.Commands.String()
		if p.Restrictive {
			kind = "RESTRICTIVE"
		}
		if p.Commands == access.AllCommands {
			command = "ALL"
		}
		r.Add(e.namespace, e.name, p.Name, kind, p.Roles, command, parenthesized(p.Using), parenthesized(p.Check))
	})
	return r.Done(nil)
}

func maskRows(_ *Catalog, s *snapshot, d *vtable.Def) *column.Batch {
	r := vtable.NewRowset(d, "mask", "relation", "column_name", "roles", "except_roles", "shows")
	s.eachPolicy(true, func(e *entry, p *access.Policy) {
		var name any // NULL for a dropped column
		if i := e.table.Schema.IndexID(p.Mask.Column); i >= 0 {
			name = e.table.Schema.Fields[i].Name
		}
		r.Add(p.Name, e.displayName(), name, p.Roles, append([]string{}, p.Except...), p.Mask.String())
	})
	return r.Done(nil)
}

// publicSystemTables lists the system tables that need no privilege.
var publicSystemTables = map[string]bool{"settings": true, "queries": true, "quotas": true, "tags": true}

// exposesRowValues lists the system tables that can contain data from the rows of user tables, such
// as a rejected record.
var exposesRowValues = map[string]bool{"ingestion_errors": true, "ingestion_mismatches": true, "holds": true, "json_paths": true}

// visibleRows removes the rows of a system table that the session may not see. Statistics about a
// user table require MONITOR or unrestricted read access to that table. Rows that expose the
// table's values always require unrestricted read access. Rows that belong to no table require
// MONITOR on the database.
func (c *Catalog) visibleRows(rights *access.Rights, d *vtable.Def, rows *column.Batch) *column.Batch {
	col, ofTables := d.Index["table_name"]
	if !ofTables {
		return rows
	}
	shown := map[string]bool{}
	return rows.Where(func(i int) bool {
		name := string(rows.Cols[col].Value(i).B)
		if _, known := shown[name]; !known {
			o, ok := c.snapshot().exact[rawName(name)].protected()
			if shown[name] = ok && rights.ReadsAll(o); !exposesRowValues[d.Name] {
				shown[name] = ok && rights.CanViewStats(o) || !ok && rights.Can(access.Monitor) && !c.storesHiddenRows(rights, rawName(name))
			}
		}
		return shown[name]
	})
}

// CanViewSize reports whether a session may see the size of a relation.
func (c *Catalog) CanViewSize(rights *access.Rights, oid uint32) bool {
	o, ok := c.Protected(oid)
	return !ok || rights == nil || rights.CanViewStats(o) && !c.hasHiddenSource(rights, oid)
}

// hasHiddenSource reports whether a relation is a materialized view over a table that policies
// restrict for the user and whose statistics the user may not see. The size of such a view would
// leak information about the table's hidden rows.
func (c *Catalog) hasHiddenSource(rights *access.Rights, oid uint32) bool {
	// Ignore the error. MaterializedSources fails only if the view's query cannot be parsed, and
	// returns the source tables even then.
	from, _, _ := c.MaterializedSources(oid)
	return slices.ContainsFunc(from, func(o access.Object) bool { return rights.Restricted(o) && !rights.CanViewStats(o) })
}

// storesHiddenRows reports whether raw names the backing table of a materialized view whose size
// the user must not see (see hasHiddenSource).
func (c *Catalog) storesHiddenRows(rights *access.Rights, raw string) bool {
	return slices.ContainsFunc(c.snapshot().entries, func(e *entry) bool { return e.store != nil && e.store.Name == raw && c.hasHiddenSource(rights, e.oid) })
}

// readsAny reports whether the session may read at least one of the named tables.
func (c *Catalog) readsAny(rights *access.Rights, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		o, ok := c.snapshot().exact[name].protected()
		return ok && rights.OnAnyColumn(o).Has(access.Select)
	})
}
