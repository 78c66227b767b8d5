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
	s *Session
	*access.Edits
}

func (s *Session) newACLEdits() aclEdits { return aclEdits{s, s.rights().Model().Edit()} }

func (e aclEdits) of(o access.Object) *access.ACL { return e.Of(o) }

// apply carries out further commands and the changes in one step.
func (e aclEdits) apply(ctx context.Context, r *Result, more ...*pb.Command) error {
	return e.s.define(ctx, r, sqlerr.SerializationFailure, append(e.Commands(), more...)...)
}

// roleNamed returns the role that a statement names; public tells that PUBLIC may be one.
func (s *Session) roleNamed(spec *pg.RoleSpec, public bool) (string, error) {
	a, name := s.acts(), spec.GetRolename()
	switch spec.GetRoletype() {
	case pg.RoleSpecType_ROLESPEC_PUBLIC:
		name = access.Public
	case pg.RoleSpecType_ROLESPEC_CURRENT_USER, pg.RoleSpecType_ROLESPEC_CURRENT_ROLE:
		name = a.user
	case pg.RoleSpecType_ROLESPEC_SESSION_USER:
		name = a.sessionUser
	}
	if _, shown := s.catalog().LookupRole(name); !shown && !(public && name == access.Public) {
		return "", sqlerr.New(sqlerr.UndefinedObject, "role %q does not exist", name)
	}
	return name, nil
}

func (s *Session) rolesNamed(list []*pg.Node, public bool) (out []string, err error) {
	for _, n := range list {
		name, err := s.roleNamed(n.GetRoleSpec(), public)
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
func (s *Session) objectsNamed(ctx context.Context, typ pg.ObjectType, names []*pg.Node) (out []access.Object, err error) {
	for _, n := range names {
		var o access.Object
		switch name := n.GetString_().GetSval(); grantedKinds[typ] {
		case access.Table, access.Sequence:
			o, err = s.protectedRelation(ctx, n.GetRangeVar(), typ == pg.ObjectType_OBJECT_SEQUENCE)
		case access.Function:
			o, err = s.protectedFunction(n.GetObjectWithArgs())
		case access.Schema:
			o, err = s.protectedSchema(name)
		case access.Database:
			if o = (access.Object{Kind: access.Database, Name: name}); name != s.opt.Database {
				err = sqlerr.New(sqlerr.InvalidCatalogName, "database %q does not exist", name)
			}
		default:
			err = sqlerr.Unsupported("setting the owner or privileges of a " + strings.ToLower(objectName(typ)))
		}
		if err != nil {
			return nil, err
		}
		out = append(out, o)
	}
	return out, nil
}

func (s *Session) protectedRelation(ctx context.Context, v *pg.RangeVar, sequence bool) (access.Object, error) {
	k, err := s.mustKnow(ctx, v)
	if err != nil {
		return access.Object{}, err
	}
	o, ok := s.catalog().Protected(catalog.OID(k.ID))
	switch {
	case !ok:
		return o, sqlerr.Unsupported("a privilege or policy on temporary relation " + v.Relname)
	case sequence && o.Kind != access.Sequence:
		return o, sqlerr.New(sqlerr.WrongObjectType, "%q is not a sequence", v.Relname)
	}
	return o, mayUse(s.rights(), o)
}

func (s *Session) protectedFunction(f *pg.ObjectWithArgs) (access.Object, error) {
	found, err := s.functionOf(f)
	o, _ := s.catalog().Protected(catalog.OID(found.GetId()))
	return o, err
}

func (s *Session) protectedSchema(name string) (access.Object, error) {
	if _, known := s.catalog().LookupRegnamespace(quoteIdent(name)); !known {
		return access.Object{}, sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", name)
	}
	if isSystemSchema(name) {
		return access.Object{}, sqlerr.Unsupported("a privilege on schema " + name).WithHint("All users can use this schema. Grant MONITOR on the database for more access to the system schema.")
	}
	return s.rights().Model().Schema(name), nil
}

// grantObjects returns what a GRANT or REVOKE is on.
func (s *Session) grantObjects(ctx context.Context, stmt *Statement, g *pg.GrantStmt) (out []access.Object, err error) {
	switch {
	case stmt.OnTenants():
		for _, name := range texts(g.Objects) {
			out = append(out, access.TenantNamed(name))
		}
		return out, nil
	case g.Targtype != pg.GrantTargetType_ACL_TARGET_ALL_IN_SCHEMA:
		return s.objectsNamed(ctx, g.Objtype, g.Objects)
	}
	for _, name := range texts(g.Objects) {
		if _, err := s.protectedSchema(name); err != nil {
			return nil, err
		}
		out = append(out, s.catalog().ProtectedIn(name, grantedKinds[g.Objtype])...)
	}
	return out, nil
}

// privilegesOf returns the privileges of a GRANT on an object, as grants to nobody yet.
func (s *Session) privilegesOf(list []*pg.Node, o access.Object) ([]access.Grant, error) {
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
		k := s.catalog().ByID(o.ID)
		if k == nil || o.Kind != access.Table || !access.OnColumns.Has(p) {
			return nil, sqlerr.New(invalidGrant, "invalid privilege type %s for column", p)
		}
		t := s.catalog().Columns(k)
		for _, name := range texts(a.Cols) {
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
	return nil, sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", name, nameIn(t.Name))
}

func grantTag(isGrant bool) string {
	if isGrant {
		return "GRANT"
	}
	return "REVOKE"
}

// grant carries out GRANT and REVOKE of privileges.
func (s *Session) grant(ctx context.Context, r *Result, p *Prepared) (string, error) {
	g := p.stmt.Node.GetGrantStmt()
	tag := grantTag(g.IsGrant)
	objects, err := s.grantObjects(ctx, p.stmt, g)
	if err != nil {
		return tag, err
	}
	if by, err := s.roleNamed(g.Grantor, false); g.Grantor != nil && (err != nil || by != s.acts().user) {
		return tag, cmp.Or(err, error(sqlerr.New(sqlerr.FeatureNotSupported, "grantor must be current user")))
	}
	edits := s.newACLEdits()
	for _, o := range objects {
		list, err := s.privilegesOf(g.Privileges, o)
		if err == nil {
			list, err = s.grantable(r, g, o, list)
		}
		if err == nil {
			err = s.changeACL(edits.of(o), g, list)
		}
		if err != nil {
			return tag, err
		}
	}
	return tag, edits.apply(ctx, r)
}

// grantable leaves of the privileges of a statement those that the session may grant, with in whose name. As in
// PostgreSQL the others are an error only for who has no privilege on the object at all.
func (s *Session) grantable(r *Result, stmt *pg.GrantStmt, o access.Object, list []access.Grant) ([]access.Grant, error) {
	rights, all, some := s.rights(), true, false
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
	if !stmt.IsGrant {
		code, verb = privilegeNotRevoked, "could be revoked"
	}
	switch {
	case !some:
		r.notice("WARNING", code, fmt.Sprintf("no privileges %s for %q", verb, o.Name))
	case !all && len(stmt.Privileges) > 0:
		r.notice("WARNING", code, fmt.Sprintf("not all privileges %s for %q", verb, o.Name))
	}
	return slices.DeleteFunc(list, func(g access.Grant) bool { return g.Privileges == 0 }), nil
}

// changeACL grants privileges to the roles of a statement, or revokes them.
func (s *Session) changeACL(acl *access.ACL, stmt *pg.GrantStmt, list []access.Grant) error {
	roles, err := s.rolesNamed(stmt.Grantees, true)
	if err != nil {
		return err
	}
	for _, role := range roles {
		if s.rights().Model().Role(role).GetAdmin() && acl.Owner == "" || role != access.Public && !s.rights().Model().Exists(role) {
			continue // administrators have everything on what is theirs
		}
		for _, g := range list {
			if g.Role = role; stmt.GrantOption {
				g.Options = g.Privileges
			}
			switch {
			case stmt.IsGrant && stmt.GrantOption && role == access.Public:
				return sqlerr.New(invalidGrant, "grant options can only be granted to roles")
			case stmt.IsGrant:
				acl.Add(g)
				continue
			case stmt.GrantOption:
				g.Privileges = 0
			}
			if err := acl.Remove(g, stmt.Behavior == pg.DropBehavior_DROP_CASCADE); err != nil {
				return sqlerr.New(dependentObjects, "%w", err).WithHint("Use CASCADE to revoke them too.")
			}
		}
	}
	return nil
}

// alterDefaults carries out ALTER DEFAULT PRIVILEGES.
func (s *Session) alterDefaults(ctx context.Context, r *Result, p *Prepared) (string, error) {
	const tag = "ALTER DEFAULT PRIVILEGES"
	a := p.stmt.Node.GetAlterDefaultPrivilegesStmt()
	kind, known := grantedKinds[a.Action.Objtype]
	if !known {
		return tag, sqlerr.Unsupported("ALTER DEFAULT PRIVILEGES on types")
	}
	roles, spaces, err := s.defaultsAbout(a, kind)
	if err != nil {
		return tag, err
	}
	list, err := s.privilegesOf(a.Action.Privileges, access.Object{Kind: kind})
	if err != nil {
		return tag, err
	}
	if slices.ContainsFunc(list, func(g access.Grant) bool { return !kind.All().Has(g.Privileges) }) {
		if err := s.require(access.Administer); err != nil {
			return tag, err
		}
	}
	edits := s.newACLEdits()
	for _, role := range roles {
		for _, space := range spaces {
			acl := edits.of(access.Defaults(role, space, kind))
			acl.For = role
			if err := s.changeACL(acl, a.Action, list); err != nil {
				return tag, err
			}
		}
	}
	return tag, edits.apply(ctx, r)
}

// defaultsAbout returns whose future objects an ALTER DEFAULT PRIVILEGES is about, and in which schemas; "" is any.
func (s *Session) defaultsAbout(a *pg.AlterDefaultPrivilegesStmt, kind access.Kind) (roles, spaces []string, err error) {
	roles, spaces = []string{s.acts().user}, []string{""}
	for _, n := range a.Options {
		d := n.GetDefElem()
		if d.Defname == "roles" {
			if roles, err = s.rolesNamed(d.Arg.GetList().GetItems(), false); err != nil {
				return nil, nil, err
			}
			continue
		}
		if spaces = texts(d.Arg.GetList().GetItems()); kind == access.Schema {
			return nil, nil, sqlerr.New(invalidGrant, "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS")
		}
		for _, name := range spaces {
			if _, err := s.protectedSchema(name); err != nil {
				return nil, nil, err
			}
		}
	}
	if slices.ContainsFunc(roles, func(role string) bool { return !s.rights().Has(role) }) {
		return nil, nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to change default privileges")
	}
	return roles, spaces, nil
}

// ownedBy returns the roles of DROP OWNED and REASSIGN OWNED, which the session must have.
func (s *Session) ownedBy(list []*pg.Node) ([]string, error) {
	roles, err := s.rolesNamed(list, false)
	if i := slices.IndexFunc(roles, func(role string) bool { return !s.rights().Has(role) }); i >= 0 {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for objects owned by role %q", roles[i])
	}
	return roles, err
}

// reassignOwned carries out REASSIGN OWNED.
func (s *Session) reassignOwned(ctx context.Context, r *Result, p *Prepared) (string, error) {
	const tag = "REASSIGN OWNED"
	n := p.stmt.Node.GetReassignOwnedStmt()
	roles, err := s.ownedBy(append(slices.Clone(n.Roles), &pg.Node{Node: &pg.Node_RoleSpec{RoleSpec: n.Newrole}}))
	if err != nil {
		return tag, err
	}
	heir, edits := roles[len(roles)-1], s.newACLEdits()
	if !s.rights().MayBecome(heir) { // its views would read what the heir may
		return tag, sqlerr.New(sqlerr.InsufficientPrivilege, "must be able to SET ROLE %q", heir)
	}
	for o, acl := range s.rights().Model().ACLs() {
		if slices.Contains(roles[:len(roles)-1], acl.Owner) {
			edits.of(o).GiveTo(heir)
		}
	}
	return tag, edits.apply(ctx, r)
}

// dropOwned carries out DROP OWNED. It takes an administrator: a role that could take itself out of policies would see more.
func (s *Session) dropOwned(ctx context.Context, r *Result, p *Prepared) (string, error) {
	const tag = "DROP OWNED"
	n := p.stmt.Node.GetDropOwnedStmt()
	roles, err := s.ownedBy(n.Roles)
	if err = cmp.Or(err, s.require(access.Administer)); err != nil {
		return tag, err
	}
	x := dropping{s: s, r: r, yes: n.Behavior == pg.DropBehavior_DROP_CASCADE, seen: map[uint32]bool{}}
	edits := s.newACLEdits()
	var owned []uint32
	for o, acl := range s.rights().Model().ACLs() {
		switch {
		case slices.Contains(roles, acl.Owner) && o.ID != 0:
			owned = append(owned, o.ID)
		case slices.ContainsFunc(acl.Roles(), func(role string) bool { return slices.Contains(roles, role) }):
			for _, role := range roles {
				edits.of(o).Forget(role)
			}
		}
	}
	slices.Sort(owned)
	for _, id := range slices.Backward(owned) { // what was made later may read what was there
		if err := x.object(id); err != nil {
			return tag, err
		}
	}
	cmds, err := s.policiesWithout(roles)
	if err == nil {
		err = x.references()
	}
	if err != nil {
		return tag, err
	}
	return tag, edits.apply(ctx, r, append(cmds, x.cmds...)...)
}

// object drops what has an id, unless that goes with something else.
func (x *dropping) object(id uint32) error {
	o, k := x.s.catalog().Object(id), x.s.catalog().ByID(id)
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
