package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// rolesRows builds pg_roles and pg_authid. Password verifiers are never shown, so pg_authid needs no
// more privileges than pg_roles.
func rolesRows(c *Catalog, _ *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "rolname", "rolsuper", "rolcreaterole", "rolcreatedb", "oid", "rolcanlogin", "rolinherit",
		"rolbypassrls", "rolvaliduntil", "rolconnlimit")
	for _, u := range c.roles() {
		r.Add(u.Name, u.Admin, u.Admin || u.CreateRoles, u.Admin, u.oid, !u.NoLogin, !u.NoInherit, u.BypassRowSecurity,
			validUntil(u), access.ConnectionLimit(u.User))
	}
	r.Add(databaseOwner, false, false, false, oidDatabaseOwner, false, true, false, nil, -1)
	return r.Done(map[string]any{"rolreplication": false, "rolpassword": ifKnown(d.Name == "pg_roles", "********")}), nil
}

func validUntil(u role) any { return ifKnown(u.ValidUntilMicros != 0, u.ValidUntilMicros) }

// userRows builds pg_user and pg_shadow.
func userRows(c *Catalog, _ *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "usename", "usesysid", "usecreatedb", "usesuper", "usebypassrls", "valuntil")
	for _, u := range c.roles() {
		if !u.NoLogin {
			r.Add(u.Name, u.oid, u.Admin, u.Admin, u.BypassRowSecurity, validUntil(u))
		}
	}
	return r.Done(map[string]any{"userepl": false, "passwd": ifKnown(d.Name == "pg_user", "********")}), nil
}

func memberRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "roleid", "member", "admin_option")
	for _, u := range s.roleSet().roles {
		for _, m := range u.GetMemberOf() {
			r.Add(s.roleOID(m.Role), u.oid, m.Admin)
		}
	}
	return r.Done(map[string]any{"grantor": oidOwner})
}

// groupRows lists the roles that cannot log in, with their members.
func groupRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	members := map[string][]uint32{}
	for _, u := range s.roleSet().roles {
		for _, m := range u.GetMemberOf() {
			members[m.Role] = append(members[m.Role], u.oid)
		}
	}
	r := newRowset(d, "groname", "grosysid", "grolist")
	for _, u := range s.roleSet().roles {
		if u.NoLogin {
			r.Add(u.Name, u.oid, members[u.Name])
		}
	}
	return r.Done(nil)
}

func enabledRoleRows(_ *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "role_name")
	r.Add(ctx.User)
	if privileges := sessionPrivileges(ctx); privileges != nil {
		for _, name := range privileges.Roles() {
			if name != ctx.User {
				r.Add(name)
			}
		}
	}
	return r.Done(nil), nil
}

func applicableRoleRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "grantee", "role_name", "is_grantable")
	if privileges := sessionPrivileges(ctx); privileges != nil {
		for _, name := range privileges.Roles() {
			for _, m := range c.Access().Role(name).GetMemberOf() {
				r.Add(name, m.Role, yesNo(m.Admin))
			}
		}
	}
	return r.Done(nil), nil
}

func administrableRoleRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	rows, err := applicableRoleRows(c, ctx, d)
	if err != nil {
		return nil, err
	}
	grantable := rows.Cols[d.Index["is_grantable"]]
	return rows.Where(func(i int) bool { return string(grantable.Bytes(i)) == "YES" }), nil
}
