package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// SQLSTATEs of privileges.
const (
	warning             = "01000"
	invalidGrant        = "0LP01"
	privilegeNotGranted = "01007"
	privilegeNotRevoked = "01006"
	reservedName        = "42939"
	objectInUse         = "55006"
)

// aclEdits are the ACLs that a statement changes.
type aclEdits struct {
	env *Env
	*access.Edits
}

func newACLEdits(env *Env) aclEdits { return aclEdits{env, env.authz.rights().Model().Edit()} }

// apply carries out further commands and the changes in one step.
func (e aclEdits) apply(ctx context.Context, r *Execution, more ...*pb.Command) error {
	return applyCommands(ctx, e.env, r, sqlerr.SerializationFailure, append(e.Commands(), more...)...)
}

// roleNamed returns the role that a statement names; public tells that PUBLIC may be one.
func roleNamed(env *Env, spec *pg.RoleSpec, public bool) (string, error) {
	a, name := env.authz.identity(), spec.GetRolename()
	switch spec.GetRoletype() {
	case pg.RoleSpecType_ROLESPEC_PUBLIC:
		name = access.Public
	case pg.RoleSpecType_ROLESPEC_CURRENT_USER, pg.RoleSpecType_ROLESPEC_CURRENT_ROLE:
		name = a.user
	case pg.RoleSpecType_ROLESPEC_SESSION_USER:
		name = a.sessionUser
	}
	if _, shown := env.catalog().LookupRole(name); !shown && !(public && name == access.Public) {
		return "", sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", name)
	}
	return name, nil
}

func rolesNamed(env *Env, list []*pg.Node, public bool) (out []string, err error) {
	for _, n := range list {
		name, err := roleNamed(env, n.GetRoleSpec(), public)
		if err != nil {
			return nil, err
		}
		out = append(out, name)
	}
	return out, nil
}

// grantedKinds are the kinds of objects in GRANT.
var grantedKinds = map[pg.ObjectType]access.Kind{
	pg.ObjectType_OBJECT_TABLE: access.Table, pg.ObjectType_OBJECT_SEQUENCE: access.Sequence, pg.ObjectType_OBJECT_FUNCTION: access.Function,
	pg.ObjectType_OBJECT_ROUTINE: access.Function, pg.ObjectType_OBJECT_SCHEMA: access.Schema, pg.ObjectType_OBJECT_DATABASE: access.Database,
}

// objectsNamed resolves the objects of a GRANT.
func objectsNamed(ctx context.Context, env *Env, typ pg.ObjectType, names []*pg.Node) (out []access.Object, err error) {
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
			if o = (access.Object{Kind: access.Database, Name: name}); name != env.authz.Database {
				err = sqlerr.New(sqlerr.InvalidCatalogName, "database %q does not exist", name)
			}
		default:
			err = sqlerr.Unsupported("setting the owner or privileges of a " + strings.ToLower(objectTypeName(typ)))
		}
		if err != nil {
			return nil, err
		}
		out = append(out, o)
	}
	return out, nil
}

func protectedRelation(ctx context.Context, env *Env, v *pg.RangeVar, sequence bool) (access.Object, error) {
	k, err := requireRelation(ctx, env, v)
	if err != nil {
		return access.Object{}, err
	}
	o, ok := env.catalog().Protected(catalog.OID(k.ID))
	switch {
	case !ok:
		return o, sqlerr.Unsupported("a privilege or policy on temporary relation " + v.Relname)
	case sequence && o.Kind != access.Sequence:
		return o, sqlerr.New(sqlerr.WrongObjectType, "%q is not a sequence", v.Relname)
	}
	return o, checkSchemaUsage(env.authz.rights(), o)
}

func protectedFunction(env *Env, f *pg.ObjectWithArgs) (access.Object, error) {
	found, err := findFunction(env, f)
	o, _ := env.catalog().Protected(catalog.OID(found.GetId()))
	return o, err
}

func protectedSchema(env *Env, name string) (access.Object, error) {
	if _, known := env.catalog().LookupRegnamespace(quoteIdent(name)); !known {
		return access.Object{}, sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", name)
	}
	if isSystemSchema(name) {
		return access.Object{}, sqlerr.Unsupported("a privilege on schema " + name).WithHint("All users can use this schema. Grant MONITOR on the database for more access to the system schema.")
	}
	return env.authz.rights().Model().Schema(name), nil
}

// grantObjects returns what a GRANT or REVOKE is on.
func grantObjects(ctx context.Context, env *Env, parsed *sql.Statement, g *pg.GrantStmt) (out []access.Object, err error) {
	switch {
	case parsed.OnTenants():
		for _, name := range stringValues(g.Objects) {
			out = append(out, access.TenantNamed(name))
		}
		return out, nil
	case g.Targtype != pg.GrantTargetType_ACL_TARGET_ALL_IN_SCHEMA:
		return objectsNamed(ctx, env, g.Objtype, g.Objects)
	}
	for _, name := range stringValues(g.Objects) {
		if _, err := protectedSchema(env, name); err != nil {
			return nil, err
		}
		out = append(out, env.catalog().ProtectedIn(name, grantedKinds[g.Objtype])...)
	}
	return out, nil
}

// privilegesOf returns the privileges of a GRANT on an object, as grants to nobody yet.
func privilegesOf(env *Env, list []*pg.Node, o access.Object) ([]access.Grant, error) {
	out := []access.Grant{{}}
	if len(list) == 0 {
		out[0].Privileges = o.Kind.All()
	}
	for _, n := range list {
		a := n.GetAccessPriv()
		p, known := access.Named(a.PrivName)
		switch {
		case a.PrivName == "": // ALL (columns)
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
		k := env.catalog().ByID(o.ID)
		if k == nil || o.Kind != access.Table || !access.OnColumns.Has(p) {
			return nil, sqlerr.New(invalidGrant, "invalid privilege type %s for column", p)
		}
		t := env.catalog().Columns(k)
		for _, name := range stringValues(a.Cols) {
			f, err := fieldNamed(t, name)
			if err != nil {
				return nil, err
			}
			out = append(out, access.Grant{Column: f.ID, Privileges: p})
		}
	}
	return slices.DeleteFunc(out, func(g access.Grant) bool { return g.Privileges == 0 }), nil
}

// fieldNamed finds a column by a name as the parser has folded it.
func fieldNamed(t *schema.Table, name string) (*schema.Field, error) {
	if i, _ := t.Schema.Lookup(name, name != strings.ToLower(name)); i >= 0 {
		return &t.Schema.Fields[i], nil
	}
	return nil, sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", name, baseName(t.Name))
}

func grantTag(isGrant bool) string {
	if isGrant {
		return "GRANT"
	}
	return "REVOKE"
}

// grantPrivileges carries out GRANT and REVOKE of privileges.
func grantPrivileges(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	g := p.Parsed.Node.GetGrantStmt()
	tag := grantTag(g.IsGrant)
	objects, err := grantObjects(ctx, env, p.Parsed, g)
	if err != nil {
		return tag, err
	}
	if by, err := roleNamed(env, g.Grantor, false); g.Grantor != nil && (err != nil || by != env.authz.identity().user) {
		return tag, cmp.Or(err, error(sqlerr.New(sqlerr.FeatureNotSupported, "grantor must be current user")))
	}
	edits := newACLEdits(env)
	for _, o := range objects {
		list, err := privilegesOf(env, g.Privileges, o)
		if err == nil {
			list, err = grantable(env, r, g, o, list)
		}
		if err == nil {
			err = changeACL(env, edits.Of(o), g, list)
		}
		if err != nil {
			return tag, err
		}
	}
	return tag, edits.apply(ctx, r)
}

// grantable leaves of the privileges of a statement those that the session may grant, with in whose name. As in
// PostgreSQL the others are an error only for who has no privilege on the object at all.
func grantable(env *Env, r *Execution, parsed *pg.GrantStmt, o access.Object, list []access.Grant) ([]access.Grant, error) {
	rights, all, some := env.authz.rights(), true, false
	for i := range list {
		g := &list[i]
		by, can := rights.Grantor(o, g.Column, g.Privileges)
		if can == 0 && rights.On(o, g.Column)&o.Kind.All() == 0 {
			return nil, denied(o)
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
		r.notice("WARNING", code, fmt.Sprintf("no privileges %s for %q", verb, o.Name))
	case !all && len(parsed.Privileges) > 0:
		r.notice("WARNING", code, fmt.Sprintf("not all privileges %s for %q", verb, o.Name))
	}
	return slices.DeleteFunc(list, func(g access.Grant) bool { return g.Privileges == 0 }), nil
}

// changeACL grants privileges to the roles of a statement, or revokes them.
func changeACL(env *Env, acl *access.ACL, parsed *pg.GrantStmt, list []access.Grant) error {
	roles, err := rolesNamed(env, parsed.Grantees, true)
	if err != nil {
		return err
	}
	for _, role := range roles {
		if env.authz.rights().Model().Role(role).GetAdmin() && acl.Owner == "" || role != access.Public && !env.authz.rights().Model().Exists(role) {
			continue // administrators have everything on what is theirs
		}
		for _, g := range list {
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
				return sqlerr.New(dependentObjects, "%w", err).WithHint("Use CASCADE to revoke them too.")
			}
		}
	}
	return nil
}

// alterDefaultPrivileges carries out ALTER DEFAULT PRIVILEGES.
func alterDefaultPrivileges(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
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
		if err := env.authz.require(access.Administer); err != nil {
			return tag, err
		}
	}
	edits := newACLEdits(env)
	for _, role := range roles {
		for _, space := range spaces {
			acl := edits.Of(access.Defaults(role, space, kind))
			acl.For = role
			if err := changeACL(env, acl, a.Action, list); err != nil {
				return tag, err
			}
		}
	}
	return tag, edits.apply(ctx, r)
}

// defaultsScope returns whose future objects an ALTER DEFAULT PRIVILEGES is about, and in which schemas; "" is any.
func defaultsScope(env *Env, a *pg.AlterDefaultPrivilegesStmt, kind access.Kind) (roles, spaces []string, err error) {
	roles, spaces = []string{env.authz.identity().user}, []string{""}
	for _, n := range a.Options {
		d := n.GetDefElem()
		if d.Defname == "roles" {
			if roles, err = rolesNamed(env, d.Arg.GetList().GetItems(), false); err != nil {
				return nil, nil, err
			}
			continue
		}
		if spaces = stringValues(d.Arg.GetList().GetItems()); kind == access.Schema {
			return nil, nil, sqlerr.New(invalidGrant, "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS")
		}
		for _, name := range spaces {
			if _, err := protectedSchema(env, name); err != nil {
				return nil, nil, err
			}
		}
	}
	if slices.ContainsFunc(roles, func(role string) bool { return !env.authz.rights().Has(role) }) {
		return nil, nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to change default privileges")
	}
	return roles, spaces, nil
}

// ownedBy returns the roles of DROP OWNED and REASSIGN OWNED, which the session must have.
func ownedBy(env *Env, list []*pg.Node) ([]string, error) {
	roles, err := rolesNamed(env, list, false)
	if i := slices.IndexFunc(roles, func(role string) bool { return !env.authz.rights().Has(role) }); i >= 0 {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for objects owned by role %q", roles[i])
	}
	return roles, err
}

// reassignOwned carries out REASSIGN OWNED.
func reassignOwned(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	const tag = "REASSIGN OWNED"
	n := p.Parsed.Node.GetReassignOwnedStmt()
	roles, err := ownedBy(env, append(slices.Clone(n.Roles), &pg.Node{Node: &pg.Node_RoleSpec{RoleSpec: n.Newrole}}))
	if err != nil {
		return tag, err
	}
	heir, edits := roles[len(roles)-1], newACLEdits(env)
	if !env.authz.rights().MayBecome(heir) { // its views would read what the heir may
		return tag, sqlerr.New(sqlerr.InsufficientPrivilege, "must be able to SET ROLE %q", heir)
	}
	for o, acl := range env.authz.rights().Model().ACLs() {
		if slices.Contains(roles[:len(roles)-1], acl.Owner) {
			edits.Of(o).GiveTo(heir)
		}
	}
	return tag, edits.apply(ctx, r)
}

// dropOwned carries out DROP OWNED. It takes an administrator: a role that could take itself out of policies would see more.
func dropOwned(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	const tag = "DROP OWNED"
	n := p.Parsed.Node.GetDropOwnedStmt()
	roles, err := ownedBy(env, n.Roles)
	if err = cmp.Or(err, env.authz.require(access.Administer)); err != nil {
		return tag, err
	}
	x := dropPlan{env: env, r: r, cascade: n.Behavior == pg.DropBehavior_DROP_CASCADE, seen: map[uint32]bool{}}
	edits := newACLEdits(env)
	var owned []uint32
	for o, acl := range env.authz.rights().Model().ACLs() {
		switch {
		case slices.Contains(roles, acl.Owner) && o.ID != 0:
			owned = append(owned, o.ID)
		case slices.ContainsFunc(acl.Roles(), func(role string) bool { return slices.Contains(roles, role) }):
			for _, role := range roles {
				edits.Of(o).Forget(role)
			}
		}
	}
	slices.Sort(owned)
	for _, id := range slices.Backward(owned) { // what was made later may read what was there
		if err := x.object(id); err != nil {
			return tag, err
		}
	}
	cmds, err := policiesWithout(env, roles)
	if err == nil {
		err = x.references()
	}
	if err != nil {
		return tag, err
	}
	return tag, edits.apply(ctx, r, append(cmds, x.cmds...)...)
}

// object drops what has an id, unless that goes with something else.
func (x *dropPlan) object(id uint32) error {
	o, k := x.env.catalog().Object(id), x.env.catalog().ByID(id)
	switch {
	case o.GetKind() == catalog.KindSequence && len(o.Uses) > 0:
	case k != nil:
		return x.table(k.ID, k.Raw, k.Object)
	case o.GetKind() == catalog.KindSchema:
		return x.schema(o.Name)
	case o != nil:
		return x.table(o.Id, o.Name, o)
	}
	return nil
}
