package catalog

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/security/access"
)

// This file builds the catalog relations and columns that show owners and privileges.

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
	s.eachGrantOf(acl, access.Table, column, some, f)
}

// eachGrantOf is like eachGrant, for the ACL of an object of any kind.
func (s *snapshot) eachGrantOf(
	acl access.ACL, kind access.Kind, column uint32, some access.Privileges, f func(grantor, grantee, privilege, grantable string),
) {
	owner, all := cmp.Or(acl.Owner, s.roleSet().admin), kind.All()&^acl.Waived
	for _, g := range append(acl.Grants, access.Grant{Role: owner, Privileges: all, Options: all}) {
		if g.Column != 0 && g.Column != column {
			continue
		}
		if g.Role == access.Public {
			g.Role = "PUBLIC"
		}
		for _, p := range (g.Privileges & some).Each() {
			f(cmp.Or(g.By, owner), g.Role, p.String(), yesNo(g.Options.Has(p)))
		}
	}
}

func privilegeRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "table_schema", "table_name", "grantor", "grantee", "privilege_type", "is_grantable", "with_hierarchy")
	eachRelation(s, func(schemaName, name string, _, _ bool) {
		s.eachGrant(s.exact[schema.JoinSchema(schemaName, name)], 0, access.Table.All(), func(grantor, grantee, privilege, grantable string) {
			r.Add(schemaName, name, grantor, grantee, privilege, grantable, yesNo(privilege == "SELECT"))
		})
	})
	return r.Done(map[string]any{"table_catalog": c.src.Database()})
}

func columnPrivilegeRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "table_schema", "table_name", "column_name", "grantor", "grantee", "privilege_type", "is_grantable")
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

// functionACL returns the ACL of a user-defined function. stored is false if it is the default ACL.
func (s *snapshot) functionACL(p userProc) (acl access.ACL, stored bool) {
	return s.roleSet().model.ACL(access.Object{Kind: access.Function, ID: p.Id})
}

func routinePrivilegeRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "specific_schema", "specific_name", "routine_schema", "routine_name", "grantor", "grantee", "privilege_type", "is_grantable")
	for _, p := range s.userProcs() {
		acl, _ := s.functionACL(p)
		s.eachGrantOf(acl, access.Function, 0, access.Execute, func(grantor, grantee, privilege, grantable string) {
			r.Add(p.namespace, p.specificName(), p.namespace, p.name, grantor, grantee, privilege, grantable)
		})
	}
	return c.doneInDatabase(r)
}

// usagePrivilegeRows lists the USAGE privileges on sequences, and on collations, which everyone may
// use.
func usagePrivilegeRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "object_schema", "object_name", "object_type", "grantor", "grantee", "privilege_type", "is_grantable")
	for _, name := range collations {
		r.Add("pg_catalog", name, "COLLATION", s.roleSet().admin, "PUBLIC", "USAGE", "NO")
	}
	for _, e := range s.entries {
		if e.seq != nil {
			s.eachGrantOf(s.aclOf(e), access.Sequence, 0, access.Usage, func(grantor, grantee, privilege, grantable string) {
				r.Add(e.namespace, e.name, "SEQUENCE", grantor, grantee, privilege, grantable)
			})
		}
	}
	return c.doneInDatabase(r)
}

// firstDefaultACLOID is the OID of the first row of pg_default_acl.
const firstDefaultACLOID = 1 << 29

func defaultACLRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "defaclrole", "defaclnamespace", "defaclobjtype", "defaclacl")
	letters := map[access.Kind]string{access.Table: "r", access.Sequence: "S", access.Function: "f", access.Schema: "n"}
	for o, acl := range s.roleSet().model.ACLs() {
		if acl.For != "" {
			space, _ := s.namespaceOID(access.DefaultsSchema(o))
			r.Add(firstDefaultACLOID+r.Len(), s.roleOID(acl.For), space, letters[o.Kind], acl.Items(o.Kind, 0, acl.For, pgtype.QuoteIdent))
		}
	}
	return r.Done(nil)
}
