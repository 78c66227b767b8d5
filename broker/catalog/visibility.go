package catalog

import (
	"slices"

	"github.com/alluviumdb/alluvium/broker/catalog/vtable"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/query/fn"
)

// roleColumns lists, for the relations that enumerate roles, the column that holds the role. A row
// is shown only if the session may see that role.
var roleColumns = map[string]string{
	"pg_roles": "rolname", "pg_user": "usename", "pg_auth_members": "member", "pg_db_role_setting": "setrole",
	"pg_stat_activity": "usename", "queries": "user_name",
	"table_privileges": "grantee", "role_table_grants": "grantee", "column_privileges": "grantee", "role_column_grants": "grantee",
}

// withVisibleRoles removes the rows about roles that the session may not see.
func (c *Catalog) withVisibleRoles(ctx *fn.Context, d *vtable.Def, rows *column.Batch) *column.Batch {
	name, listsRoles := roleColumns[d.Name]
	if !listsRoles || rows == nil {
		return rows
	}
	rights := rightsOf(ctx)
	if rights == nil || rights.Can(access.Monitor) {
		return rows
	}
	s, roles := c.snapshot(), rows.Cols[d.Index[name]]
	// Clients join the owners of relations with the list of roles, so the owner of every relation
	// that the session can use must be visible.
	visible := map[string]bool{"": true, "PUBLIC": true, databaseOwner: true, ctx.User: true}
	if d.Name != "pg_stat_activity" && d.Name != "queries" {
		visible[s.roleSet().admin] = true
		for _, e := range s.entries {
			if o, ok := e.protected(); ok && rights.OnAnyColumn(o) != 0 {
				visible[rights.Model().Owner(o.ID)] = true
			}
		}
	}
	// pg_dump looks up the owner of every object in pg_roles, even for objects that it does not
	// dump, and fails if an owner is missing. Showing all owners leaks nothing, because
	// pg_get_userbyid reveals the same names.
	if d.Name == "pg_roles" {
		for _, owner := range s.roleSet().model.Owners() {
			visible[owner] = true
		}
	}
	return rows.Where(func(i int) bool {
		role := string(roles.Value(i).B)
		if roles.Type.Kind() == schema.KindInt64 {
			role = s.roleSet().names[uint32(roles.Value(i).I)]
		}
		if _, known := visible[role]; !known {
			visible[role] = rights.CanViewRole(role)
		}
		return visible[role]
	})
}

// allowedOnAll reports whether check accepts the session's privileges on each of the named tables.
// If the list is empty or a table has been dropped, the result is true only for administrators.
func (c *Catalog) allowedOnAll(ctx *fn.Context, check func(*access.Rights, access.Object) bool, tables ...string) bool {
	rights := rightsOf(ctx)
	if rights == nil || rights.Can(access.Administer) {
		return true
	}
	return len(tables) > 0 && !slices.ContainsFunc(tables, func(name string) bool {
		o, ok := c.snapshot().exact[name].protected()
		return !ok || !check(rights, o)
	})
}

// seesValues reports whether the session may read all rows and columns of the tables.
func (c *Catalog) seesValues(ctx *fn.Context, tables ...string) bool {
	return c.allowedOnAll(ctx, (*access.Rights).ReadsAll, tables...)
}
