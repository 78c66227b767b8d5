package catalog

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
)

// roleColumns lists, for the relations that enumerate roles, the column that holds the role. A row
// is shown only if the session may see that role.
var roleColumns = map[string]string{
	"pg_roles": "rolname", "pg_user": "usename", "pg_auth_members": "member", "pg_db_role_setting": "setrole",
	"pg_authid": "rolname", "pg_shadow": "usename", "pg_group": "groname", "pg_shdepend": "refobjid",
	"table_privileges": "grantee", "role_table_grants": "grantee", "column_privileges": "grantee", "role_column_grants": "grantee",
	"routine_privileges": "grantee", "role_routine_grants": "grantee", "usage_privileges": "grantee", "role_usage_grants": "grantee",
}

// withVisibleRoles removes the rows about roles that the session may not see.
func (c *Catalog) withVisibleRoles(ctx *fn.Context, d *relationDef, rows *column.Batch) *column.Batch {
	name, listsRoles := roleColumns[d.Name]
	if !listsRoles || rows == nil {
		return rows
	}
	privileges := sessionPrivileges(ctx)
	if privileges == nil || privileges.Can(access.Monitor) {
		return rows
	}
	s, roles := c.snapshot(), rows.Cols[d.Index[name]]
	// Clients join the owners of relations with the list of roles, so the owner of every relation
	// that the session can use must be visible.
	visible := map[string]bool{"": true, "PUBLIC": true, databaseOwner: true, ctx.User: true}
	visible[s.roleSet().admin] = true
	// A policy can look up the session's own roles, so its result must not depend on who wrote the statement.
	for _, role := range privileges.MemberRoles() {
		visible[role] = true
	}
	for _, e := range s.entries {
		if o, ok := e.protected(); ok && privileges.HasAny(o) {
			visible[privileges.Model().Owner(o.ID)] = true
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
			visible[role] = privileges.CanViewRole(role)
		}
		return visible[role]
	})
}

// allowedOnAll reports whether check accepts the session's privileges on each of the named tables.
// If the list is empty or a table has been dropped, the result is true only for administrators.
func (c *Catalog) allowedOnAll(ctx *fn.Context, check func(*access.EffectivePrivileges, access.Object) bool, tables ...string) bool {
	privileges := sessionPrivileges(ctx)
	if privileges == nil || privileges.Can(access.Administer) {
		return true
	}
	return len(tables) > 0 && !slices.ContainsFunc(tables, func(name string) bool {
		o, ok := c.snapshot().exact[name].protected()
		return !ok || !check(privileges, o)
	})
}

// seesValues reports whether the session may read all rows and columns of the tables.
func (c *Catalog) seesValues(ctx *fn.Context, tables ...string) bool {
	return c.allowedOnAll(ctx, c.readsAll, tables...)
}

// readsAll is like EffectivePrivileges.ReadsAll, but also considers the sources of a materialized view.
func (c *Catalog) readsAll(privileges *access.EffectivePrivileges, o access.Object) bool {
	from, _, _ := c.MaterializedSources(tableOID(o.ID)) // see hasHiddenSource for the error
	return privileges.WithAuthor(func(p *access.EffectivePrivileges) bool {
		return p.ReadsAll(o) && !slices.ContainsFunc(from, p.Restricted)
	})
}

// publicSystemTables lists the system tables that need no privilege.
var publicSystemTables = map[string]bool{"settings": true, "queries": true, "quotas": true, "tags": true, "dropped_tables": true, "materialized_views": true}

// seesAllRows reports whether a relation that shows runtime state needs no filtering by visibleRows.
func seesAllRows(privileges *access.EffectivePrivileges, d *relationDef) bool {
	return d.Schema != "system" || publicSystemTables[d.Name] || privileges == nil || privileges.Can(access.Administer)
}

// exposesRowValues lists the system tables that can contain data from the rows of user tables, such
// as a rejected record.
var exposesRowValues = map[string]bool{"ingestion_errors": true, "ingestion_mismatches": true, "holds": true, "json_paths": true}

// visibleRows removes the rows of a system table that the session may not see. Statistics about a
// user table require MONITOR or unrestricted read access to that table. Rows that expose the
// table's values always require unrestricted read access. Rows that belong to no table require
// MONITOR on the database.
func (c *Catalog) visibleRows(privileges *access.EffectivePrivileges, d *relationDef, rows *column.Batch) *column.Batch {
	col, ofTables := d.Index["table_name"]
	if !ofTables {
		return rows
	}
	shown := map[string]bool{}
	return rows.Where(func(i int) bool {
		name := string(rows.Cols[col].Value(i).B)
		if _, known := shown[name]; !known {
			shown[name] = c.showsTable(privileges, rawName(name), exposesRowValues[d.Name])
		}
		return shown[name]
	})
}

// showsTable reports whether the session may see the statistics of the table named raw or, if values is
// true, its values.
func (c *Catalog) showsTable(privileges *access.EffectivePrivileges, raw string, values bool) bool {
	e := c.snapshot().exact[raw]
	o, ok := e.protected()
	switch {
	case !ok:
		return !values && privileges.Can(access.Monitor)
	case e.store != nil: // it can hold groups that the view does not return
		return !values && privileges.Can(access.Monitor) && c.CanViewSize(privileges, e.oid)
	case values:
		return c.readsAll(privileges, o)
	}
	return c.CanViewSize(privileges, e.oid)
}

// CanViewSize reports whether a session may see the size of a relation.
func (c *Catalog) CanViewSize(privileges *access.EffectivePrivileges, oid uint32) bool {
	o, ok := c.Protected(oid)
	return !ok || privileges == nil || privileges.WithAuthor(func(p *access.EffectivePrivileges) bool {
		return p.CanViewStats(o) && !c.hasHiddenSource(p, oid)
	})
}

// hasHiddenSource reports whether a relation is a materialized view over a table that policies
// restrict for the user and whose statistics the user may not see. The size of such a view would
// leak information about the table's hidden rows.
func (c *Catalog) hasHiddenSource(privileges *access.EffectivePrivileges, oid uint32) bool {
	// Ignore the error. MaterializedSources fails only if the view's query cannot be parsed, and
	// returns the source tables even then.
	from, _, _ := c.MaterializedSources(oid)
	return slices.ContainsFunc(from, func(o access.Object) bool { return privileges.Restricted(o) && !privileges.CanViewStats(o) })
}

// readsAny reports whether the session may read at least one of the named tables.
func (c *Catalog) readsAny(privileges *access.EffectivePrivileges, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		o, ok := c.snapshot().exact[name].protected()
		return ok && privileges.ReadsAny(o)
	})
}

// runsOwnSQL reports whether there is a session, and no other user wrote its statement. Only then may a system
// table show the session's other statements.
func runsOwnSQL(ctx *fn.Context) bool {
	privileges := sessionPrivileges(ctx)
	return ctx.Session != nil && (privileges == nil || privileges.Author() == nil)
}

// liveDefinitions lists the liveRelations of pg_catalog that show definitions and settings, rather than activity.
var liveDefinitions = []string{"pg_roles", "pg_user", "pg_settings", "pg_timezone_names", "pg_timezone_abbrevs"}

// ShowsOnlyDefinitions reports whether a virtual relation shows only what PostgreSQL shows to every user: the
// definitions and sizes of objects, the roles, and the session's settings.
func ShowsOnlyDefinitions(v *plan.Virtual) bool {
	return v.Schema == "information_schema" ||
		v.Schema == "pg_catalog" && (liveRelations["pg_catalog."+v.Name] == nil || slices.Contains(liveDefinitions, v.Name))
}
