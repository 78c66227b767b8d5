package grant

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/access"
)

// ChangeOwner transfers an object to a role, together with its sequences and its storage table.
func ChangeOwner(ctx context.Context, env *stmt.Env, ex *stmt.Execution, o access.Object, spec *pg.RoleSpec) error {
	privileges := env.Authz.Privileges()
	owner, err := roleNamed(env, spec, false)
	switch {
	case err != nil && spec.Rolename == "postgres" && privileges.Superuser():
		// pg_dump output usually assigns objects to the role postgres. Ignore that, so that the
		// dump can be restored without such a role.
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, `role "postgres" does not exist, so the owner is unchanged`)
		return nil
	case err != nil:
		return err
	case !privileges.Owns(o):
		return authz.NotOwner(o)
	case !privileges.CanSetRole(owner):
		return sqlerr.New(sqlerr.InsufficientPrivilege, "must be able to SET ROLE %q", owner)
	case !privileges.Superuser() && o.Schema != "" && !privileges.Model().OfRole(owner).On(privileges.Model().Schema(o.Schema), 0).Has(access.Create):
		return authz.Denied(privileges.Model().Schema(o.Schema))
	}
	edits := NewACLEdits(env)
	if u := privileges.Model().Role(owner); privileges.Model().Owner(o.ID) == "" && o.ID != 0 && (u == nil && !access.Predefined(owner) || u.GetAdmin()) {
		// An object without an explicit owner already belongs to the administrators. Leave it that
		// way, so that restoring a dump changes nothing.
		return nil
	}
	if err := checkKeepingViews(env, o, owner, nil); err != nil {
		return err
	}
	edits.Of(o).SetOwner(owner)
	for _, part := range env.Catalog().Objects() { // owned sequences follow their table
		if part.Kind == catalog.KindSequence && len(part.Uses) > 0 && part.Uses[0] == o.ID {
			edits.Of(access.Object{Kind: access.Sequence, ID: part.Id}).SetOwner(owner)
		}
	}
	if rel := env.Catalog().ByID(o.ID); rel != nil && rel.Store != nil {
		edits.Of(access.Object{Kind: access.Table, ID: rel.Store.ID}).SetOwner(owner)
	}
	return edits.Apply(ctx, ex)
}

// checkKeepingViews rejects giving the table o to heir if that leaves a live view with its own retention to a role that
// no longer owns the table. Such a view keeps the table's data after it expires, and stops the expiry if its query fails.
// The views of the roles in reassigned go to heir as well.
func checkKeepingViews(env *stmt.Env, o access.Object, heir string, reassigned []string) error {
	if o.ID == 0 {
		return nil
	}
	model := env.Authz.Privileges().Model()
	for _, view := range env.Catalog().Rollups(o.ID) {
		owner := model.Owner(view.ID)
		if view.Store == 0 || owner == "" || slices.Contains(reassigned, owner) || model.OfRole(owner).Has(heir) {
			continue
		}
		return sqlerr.New(ddl.DependentObjects, "cannot change the owner of a table whose expired rows are kept by materialized view %q of role %q", view.Name, owner).
			WithHint("First give the view to %q, or drop it.", heir)
	}
	return nil
}

// AlterOwner executes ALTER FUNCTION and ALTER SCHEMA … OWNER TO.
func AlterOwner(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	a := p.Parsed.Node.GetAlterOwnerStmt()
	tag := "ALTER " + syntax.ObjectTypeName(a.ObjectType)
	list, err := objectsNamed(ctx, env, a.ObjectType, []*pg.Node{a.Object})
	switch {
	case err != nil:
		return tag, err
	case list[0].Kind == access.Database:
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "changing the owner of the database has no effect: it always belongs to the administrators")
		return tag, env.Authz.Require(access.Administer)
	}
	return tag, ChangeOwner(ctx, env, ex, list[0], a.Newowner)
}

// AlterAccess executes an ALTER TABLE for which authz.OnlyChangesAccess is true.
func AlterAccess(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, a *pg.AlterTableStmt) error {
	o, ok := env.Catalog().Protected(catalog.OID(rel.ID))
	edits := NewACLEdits(env)
	var owner *pg.RoleSpec
	for _, n := range a.Cmds {
		switch c := n.GetAlterTableCmd(); {
		case c.Subtype == pg.AlterTableType_AT_ChangeOwner:
			owner = c.Newowner
		case !ok || rel.Table == nil:
			return sqlerr.New(sqlerr.WrongObjectType, "cannot use row-level security on %q because it is not a regular table", a.Relation.Relname)
		default:
			authz.RowSecurityChanges[c.Subtype](edits.Of(o))
		}
	}
	if err := edits.Apply(ctx, ex); err != nil || owner == nil || !ok {
		return err
	}
	return ChangeOwner(ctx, env, ex, o, owner)
}
