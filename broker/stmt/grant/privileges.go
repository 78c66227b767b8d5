// Package grant executes the statements that manage access: GRANT, REVOKE, roles, ownership,
// row-level security policies and column masks. Package authz enforces the result.
package grant

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// SQLSTATEs for statements that manage roles and privileges.
const (
	warning             = "01000"
	invalidGrant        = "0LP01"
	privilegeNotGranted = "01007"
	privilegeNotRevoked = "01006"
	reservedName        = "42939"
	objectInUse         = "55006"
)

// ACLEdits accumulates the ACL changes of a statement.
type ACLEdits struct {
	env *stmt.Env
	*access.Edits
}

// NewACLEdits returns an empty set of changes to the current ACLs.
func NewACLEdits(env *stmt.Env) ACLEdits { return ACLEdits{env, env.Authz.Privileges().Model().Edit()} }

// Apply executes the changes and the additional commands atomically.
func (e ACLEdits) Apply(ctx context.Context, ex *stmt.Execution, more ...*pb.Command) error {
	return object.Apply(ctx, e.env, ex, sqlerr.SerializationFailure, append(e.Commands(), more...)...)
}

// roleNamed resolves a role specification. PUBLIC is accepted if public is true.
func roleNamed(env *stmt.Env, spec *pg.RoleSpec, public bool) (string, error) {
	a, name := env.Authz.Identity(), spec.GetRolename()
	switch spec.GetRoletype() {
	case pg.RoleSpecType_ROLESPEC_PUBLIC:
		name = access.Public
	case pg.RoleSpecType_ROLESPEC_CURRENT_USER, pg.RoleSpecType_ROLESPEC_CURRENT_ROLE:
		name = a.User
	case pg.RoleSpecType_ROLESPEC_SESSION_USER:
		name = a.SessionUser
	}
	if _, shown := env.Catalog().LookupRole(name); !shown && !(public && name == access.Public) {
		return "", sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", name)
	}
	return name, nil
}

func rolesNamed(env *stmt.Env, list []*pg.Node, public bool) (out []string, err error) {
	for _, n := range list {
		name, err := roleNamed(env, n.GetRoleSpec(), public)
		if err != nil {
			return nil, err
		}
		out = append(out, name)
	}
	return out, nil
}

// grantedKinds maps the object types that GRANT accepts to their access.Kind.
var grantedKinds = map[pg.ObjectType]access.Kind{
	pg.ObjectType_OBJECT_TABLE: access.Table, pg.ObjectType_OBJECT_SEQUENCE: access.Sequence, pg.ObjectType_OBJECT_FUNCTION: access.Function,
	pg.ObjectType_OBJECT_ROUTINE: access.Function, pg.ObjectType_OBJECT_SCHEMA: access.Schema, pg.ObjectType_OBJECT_DATABASE: access.Database,
}

// objectsNamed resolves the objects of a GRANT.
func objectsNamed(ctx context.Context, env *stmt.Env, typ pg.ObjectType, names []*pg.Node) (out []access.Object, err error) {
	for _, n := range names {
		var o access.Object
		switch name := n.GetString_().GetSval(); grantedKinds[typ] {
		case access.Table, access.Sequence:
			o, err = protectedRelation(ctx, env, n.GetRangeVar(), typ == pg.ObjectType_OBJECT_SEQUENCE)
		case access.Function:
			o, err = protectedFunction(env, n.GetObjectWithArgs())
		case access.Schema:
			o, err = protectedSchema(env, name)
		case access.Database:
			if o = (access.Object{Kind: access.Database, Name: name}); name != env.Authz.Database {
				err = sqlerr.New(sqlerr.InvalidCatalogName, "database %q does not exist", name)
			}
		default:
			err = sqlerr.Unsupported("setting the owner or privileges of a " + strings.ToLower(syntax.ObjectTypeName(typ)))
		}
		if err != nil {
			return nil, err
		}
		out = append(out, o)
	}
	return out, nil
}

func protectedRelation(ctx context.Context, env *stmt.Env, v *pg.RangeVar, sequence bool) (access.Object, error) {
	rel, err := object.RequireRelation(ctx, env, v)
	if err != nil {
		return access.Object{}, err
	}
	o, ok := env.Catalog().Protected(catalog.OID(rel.ID))
	switch {
	case !ok:
		return o, sqlerr.Unsupported("setting privileges or policies on temporary relation " + v.Relname)
	case sequence && o.Kind != access.Sequence:
		return o, sqlerr.New(sqlerr.WrongObjectType, "%q is not a sequence", v.Relname)
	}
	return o, authz.CheckSchemaUsage(env.Authz.Privileges(), o)
}

func protectedFunction(env *stmt.Env, f *pg.ObjectWithArgs) (access.Object, error) {
	found, err := object.FindFunction(env, f)
	o, _ := env.Catalog().Protected(catalog.OID(found.GetId()))
	return o, err
}

func protectedSchema(env *stmt.Env, name string) (access.Object, error) {
	if _, known := env.Catalog().LookupRegnamespace(sqlquote.Ident(name)); !known {
		return access.Object{}, sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", name)
	}
	if catalog.IsSystemSchema(name) {
		return access.Object{}, sqlerr.Unsupported("changing the privileges of system schema " + name).
			WithHint("All users can use this schema. Grant MONITOR on the database for more access to the system schema.")
	}
	return env.Authz.Privileges().Model().Schema(name), nil
}

// grantObjects resolves the ON clause of GRANT or REVOKE.
func grantObjects(ctx context.Context, env *stmt.Env, parsed *sql.Statement, g *pg.GrantStmt) (out []access.Object, err error) {
	switch {
	case parsed.OnTenants():
		for _, name := range syntax.StringValues(g.Objects) {
			out = append(out, access.TenantNamed(name))
		}
		return out, nil
	case g.Targtype != pg.GrantTargetType_ACL_TARGET_ALL_IN_SCHEMA:
		return objectsNamed(ctx, env, g.Objtype, g.Objects)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(syntax.StringValues(g.Objects)))) {
		if _, err := protectedSchema(env, name); err != nil {
			return nil, err
		}
		out = append(out, env.Catalog().ProtectedIn(name, grantedKinds[g.Objtype])...)
	}
	return out, nil
}

// privilegesOf converts the privilege list of GRANT to grants that have no grantee yet.
func privilegesOf(env *stmt.Env, list []*pg.Node, o access.Object) ([]access.Grant, error) {
	out := []access.Grant{{}}
	var find func(name string) (*schema.Field, error)
	if len(list) == 0 {
		out[0].Privileges = o.Kind.All()
	}
	for _, n := range list {
		a := n.GetAccessPriv()
		p, known := access.Named(a.PrivName)
		switch {
		case a.PrivName == "": // the parser's representation of ALL (column, ...)
			p = access.OnColumns
		case !known:
			return nil, sqlerr.New(sqlerr.SyntaxError, "unrecognized privilege type %q", a.PrivName)
		case !o.Kind.Grantable().Has(p):
			return nil, sqlerr.New(invalidGrant, "invalid privilege type %s for %s", p, o.Kind)
		}
		if len(a.Cols) == 0 {
			out[0].Privileges |= p
			continue
		}
		rel := env.Catalog().ByID(o.ID)
		if rel == nil || o.Kind != access.Table || !access.OnColumns.Has(p) {
			return nil, sqlerr.New(invalidGrant, "invalid privilege type %s for column", p)
		}
		if find == nil {
			find = object.FieldFinder(rel.Columns)
		}
		for _, name := range syntax.StringValues(a.Cols) {
			f, err := find(name)
			if err != nil {
				return nil, err
			}
			out = append(out, access.Grant{Column: f.ID, Privileges: p})
		}
	}
	return slices.DeleteFunc(out, func(g access.Grant) bool { return g.Privileges == 0 }), nil
}

func grantTag(isGrant bool) string {
	if isGrant {
		return "GRANT"
	}
	return "REVOKE"
}

// Privileges executes GRANT and REVOKE of privileges.
func Privileges(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	g := p.Parsed.Node.GetGrantStmt()
	tag := grantTag(g.IsGrant)
	objects, err := grantObjects(ctx, env, p.Parsed, g)
	if err != nil {
		return tag, err
	}
	if by, err := roleNamed(env, g.Grantor, false); g.Grantor != nil && (err != nil || by != env.Authz.Identity().User) {
		return tag, cmp.Or(err, error(sqlerr.New(sqlerr.FeatureNotSupported, "grantor must be current user")))
	}
	edits := NewACLEdits(env)
	for _, o := range objects {
		list, err := privilegesOf(env, g.Privileges, o)
		if err == nil {
			list, err = grantable(env, ex, g, o, list)
		}
		if err == nil {
			err = changeACL(ctx, env, edits.Of(o), g, list)
		}
		if err != nil {
			return tag, err
		}
	}
	return tag, edits.Apply(ctx, ex)
}

// grantable reduces list to the privileges that the session may grant, and sets their grantor. As
// in PostgreSQL, a privilege that the session may not grant causes only a warning, unless the
// session has no privilege at all on the object.
func grantable(env *stmt.Env, ex *stmt.Execution, parsed *pg.GrantStmt, o access.Object, list []access.Grant) ([]access.Grant, error) {
	privileges, all, some := env.Authz.Privileges(), true, false
	for i := range list {
		g := &list[i]
		by, can := privileges.Grantor(o, g.Column, g.Privileges)
		if can == 0 && privileges.On(o, g.Column)&o.Kind.All() == 0 {
			return nil, authz.Denied(o)
		}
		all, some = all && can == g.Privileges, some || can != 0
		g.By, g.Privileges = by, can
	}
	code, verb := privilegeNotGranted, "were granted"
	if !parsed.IsGrant {
		code, verb = privilegeNotRevoked, "could be revoked"
	}
	switch {
	case !some:
		ex.Notice("WARNING", code, fmt.Sprintf("no privileges %s for %q", verb, o.Name))
	case !all && len(parsed.Privileges) > 0:
		ex.Notice("WARNING", code, fmt.Sprintf("not all privileges %s for %q", verb, o.Name))
	}
	return slices.DeleteFunc(list, func(g access.Grant) bool { return g.Privileges == 0 }), nil
}

// changeACL grants the privileges in list to each grantee of the statement, or revokes them.
func changeACL(ctx context.Context, env *stmt.Env, acl *access.ACL, parsed *pg.GrantStmt, list []access.Grant) error {
	roles, err := rolesNamed(env, parsed.Grantees, true)
	if err != nil {
		return err
	}
	for _, role := range roles {
		if err := context.Cause(ctx); err != nil { // the lists of objects, roles and privileges multiply
			return err
		}
		if env.Authz.Privileges().Model().Role(role).GetAdmin() && acl.Owner == "" || role != access.Public && !env.Authz.Privileges().Model().Exists(role) {
			// An object without an owner belongs to the administrators, so they need no ACL entry.
			// Roles that do not exist get no entry either.
			continue
		}
		for _, g := range list {
			if err := context.Cause(ctx); err != nil { // each change reads the whole ACL
				return err
			}
			if g.Role = role; parsed.GrantOption {
				g.Options = g.Privileges
			}
			switch {
			case parsed.IsGrant && parsed.GrantOption && role == access.Public:
				return sqlerr.New(invalidGrant, "grant options can only be granted to roles")
			case parsed.IsGrant:
				acl.Add(g)
				continue
			case parsed.GrantOption:
				g.Privileges = 0
			}
			if err := acl.Remove(g, parsed.Behavior == pg.DropBehavior_DROP_CASCADE); err != nil {
				return sqlerr.New(ddl.DependentObjects, "%w", err).WithHint("Use CASCADE to revoke them too.")
			}
		}
	}
	return nil
}

// AlterDefaultPrivileges executes ALTER DEFAULT PRIVILEGES.
func AlterDefaultPrivileges(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "ALTER DEFAULT PRIVILEGES"
	a := p.Parsed.Node.GetAlterDefaultPrivilegesStmt()
	kind, known := grantedKinds[a.Action.Objtype]
	if !known {
		return tag, sqlerr.Unsupported("ALTER DEFAULT PRIVILEGES on types")
	}
	roles, spaces, err := defaultsScope(env, a, kind)
	if err != nil {
		return tag, err
	}
	list, err := privilegesOf(env, a.Action.Privileges, access.Object{Kind: kind})
	if err != nil {
		return tag, err
	}
	if slices.ContainsFunc(list, func(g access.Grant) bool { return !kind.All().Has(g.Privileges) }) {
		if err := env.Authz.Require(access.Administer); err != nil {
			return tag, err
		}
	}
	edits := NewACLEdits(env)
	for _, role := range roles {
		for _, space := range spaces {
			acl := edits.Of(access.Defaults(role, space, kind))
			acl.For = role
			if err := changeACL(ctx, env, acl, a.Action, list); err != nil {
				return tag, err
			}
		}
	}
	return tag, edits.Apply(ctx, ex)
}

// defaultsScope returns the roles and schemas of ALTER DEFAULT PRIVILEGES. The schema "" means all.
func defaultsScope(env *stmt.Env, a *pg.AlterDefaultPrivilegesStmt, kind access.Kind) (roles, spaces []string, err error) {
	roles, spaces = []string{env.Authz.Identity().User}, []string{""}
	for _, n := range a.Options {
		d := n.GetDefElem()
		if d.Defname == "roles" {
			if roles, err = rolesNamed(env, d.Arg.GetList().GetItems(), false); err != nil {
				return nil, nil, err
			}
			continue
		}
		if spaces = syntax.StringValues(d.Arg.GetList().GetItems()); kind == access.Schema {
			return nil, nil, sqlerr.New(invalidGrant, "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS")
		}
		for _, name := range spaces {
			if _, err := protectedSchema(env, name); err != nil {
				return nil, nil, err
			}
		}
	}
	if slices.ContainsFunc(roles, func(role string) bool { return !env.Authz.Privileges().Has(role) }) {
		return nil, nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to change default privileges")
	}
	return roles, spaces, nil
}

// OwnedBy resolves the roles of DROP OWNED or REASSIGN OWNED. The session must have their
// privileges.
func OwnedBy(env *stmt.Env, list []*pg.Node) ([]string, error) {
	roles, err := rolesNamed(env, list, false)
	if i := slices.IndexFunc(roles, func(role string) bool { return !env.Authz.Privileges().Has(role) }); i >= 0 {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for objects owned by role %q", roles[i])
	}
	return roles, err
}

// ReassignOwned executes REASSIGN OWNED.
func ReassignOwned(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "REASSIGN OWNED"
	n := p.Parsed.Node.GetReassignOwnedStmt()
	roles, err := OwnedBy(env, append(slices.Clone(n.Roles), &pg.Node{Node: &pg.Node_RoleSpec{RoleSpec: n.Newrole}}))
	if err != nil {
		return tag, err
	}
	heir, edits := roles[len(roles)-1], NewACLEdits(env)
	if !env.Authz.Privileges().CanSetRole(heir) {
		// Require SET ROLE, because a reassigned view reads its tables with the new owner's
		// privileges.
		return tag, sqlerr.New(sqlerr.InsufficientPrivilege, "must be able to SET ROLE %q", heir)
	}
	for o, acl := range env.Authz.Privileges().Model().ACLs() {
		if !slices.Contains(roles[:len(roles)-1], acl.Owner) {
			continue
		}
		if err := checkKeepingViews(env, o, heir, roles); err != nil {
			return tag, err
		}
		edits.Of(o).SetOwner(heir)
	}
	return tag, edits.Apply(ctx, ex, access.Disown(roles[:len(roles)-1], heir)...)
}
