package state

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/access"
)

// The proposer authorizes role changes. This file enforces the invariants that concurrent changes
// could break: an administrator remains, membership has no cycles, and no grant names a dropped
// role, whose privileges a new role of that name would inherit.

// putUser creates, alters or drops a role.
func (t *tx) putUser(c *pb.PutUser) (proto.Message, error) {
	name := c.User.GetName()
	old := t.User(name)
	switch {
	case name == "":
		return nil, invalid("the user has no name")
	case c.Deleted && old == nil:
		return nil, notFound("user %q does not exist", name)
	case c.Checked && c.Before == nil && old != nil:
		return nil, conflict("role %q already exists", name)
	case c.Checked && c.Before != nil && !proto.Equal(c.Before, old):
		return nil, conflict("role %q was modified concurrently", name)
	case c.Deleted && !access.RequiresAuth(old):
		return nil, t.dropRole(old)
	case !c.Deleted && !access.RequiresAuth(c.User) && !old.GetAdmin(): // allowed in a demo cluster without an administrator
	case t.cmd.Version >= 2 && (c.Deleted || !t.permanentAdmin(c.User)) && !t.otherAdmin(name):
		if c.Deleted {
			return nil, conflict("user %q cannot be deleted: there is no other administrator", name)
		}
		return nil, conflict("user %q is the only administrator, so it must keep the ADMIN role and a non-expiring password login", name)
	case c.Deleted:
		return nil, t.dropRole(old)
	}
	for _, m := range c.User.MemberOf {
		if !t.hasRole(m.Role) {
			return nil, notFound("role %q does not exist", m.Role)
		}
		if slices.Contains(access.Reach(t.User, []string{m.Role}, access.AnyMembership), name) {
			return nil, conflict("role %q is a member of role %q: circular membership is not allowed", m.Role, name)
		}
	}
	t.setUser(clone(c.User))
	return nil, nil
}

// permanentAdmin reports whether u is an administrator who can always log in. That requires a
// password, because the state does not record whether certificates are accepted.
func (t *tx) permanentAdmin(u *pb.User) bool {
	return u.Admin && !u.NoLogin && u.ValidUntilMicros == 0 && (u.ScramVerifier != "" || t.cmd.Version < WithErasure)
}

// otherAdmin reports whether an administrator of another name exists.
func (t *tx) otherAdmin(name string) bool {
	for u := range t.Users() {
		if t.permanentAdmin(u) && u.Name != name {
			return true
		}
	}
	return false
}

func (s *State) hasRole(name string) bool { return s.User(name) != nil || access.Predefined(name) }

// dropRole drops a role and its memberships. It fails if an object references the role.
func (t *tx) dropRole(u *pb.User) error {
	for o := range t.Objects() {
		if roles, _ := access.RolesOf(o); slices.Contains(roles, u.Name) {
			return conflict("role %q cannot be dropped because it owns objects or is referenced by privileges or policies: use DROP OWNED BY or REASSIGN OWNED BY first", u.Name)
		}
	}
	t.users.delete(u.Name)
	t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_User{User: u}})
	for _, member := range slices.Collect(t.Users()) {
		if slices.ContainsFunc(member.MemberOf, func(m *pb.Membership) bool { return m.Role == u.Name }) {
			member = clone(member)
			access.Leave(member, u.Name)
			t.setUser(member)
		}
	}
	return nil
}

func isAccessObject(o *pb.SQLObject) bool {
	return o.GetKind() == access.KindACL || o.GetKind() == access.KindPolicy
}

// Restricts reports whether a command restricts access in a way that older brokers would not
// enforce.
func Restricts(cmd *pb.Command) bool {
	u := cmd.GetPutUser().GetUser()
	return isAccessObject(cmd.GetPutObject().GetObject()) || u.GetLimited() || u.GetNoLogin() || u.GetValidUntilMicros() != 0 ||
		slices.ContainsFunc(cmd.GetBatch().GetCommands(), Restricts)
}

// checkRolesExist rejects grants, policies and owners that name unknown roles.
func (t *tx) checkRolesExist(o *pb.SQLObject) error {
	roles, err := access.RolesOf(o)
	if err != nil {
		return invalid("could not read %s %s: %v", o.Kind, o.Name, err)
	}
	if t.cmd.Owner != "" { // a view without an owner would run with administrator privileges
		roles = append(roles, t.cmd.Owner)
	}
	if i := slices.IndexFunc(roles, func(name string) bool { return !t.hasRole(name) }); i >= 0 {
		return notFound("role %q does not exist", roles[i])
	}
	return nil
}

// grantedKinds are the kinds of objects that privileges are granted on.
var grantedKinds = map[string]access.Kind{
	"view": access.Table, "materialized view": access.Table, "sequence": access.Sequence, "function": access.Function, "schema": access.Schema,
}

// GrantedKind returns the privilege kind of an object, or "" if it has no privileges.
func GrantedKind(o *pb.SQLObject) access.Kind { return grantedKinds[o.Kind] }

// initACL sets the owner of a new table or object and applies its creator's default privileges.
func (t *tx) initACL(kind access.Kind, id uint32, raw string) {
	raw, _, _ = strings.Cut(raw, "(") // strip a function's parameter list
	space, name := schema.SplitSchema(raw)
	o := access.Object{Kind: kind, ID: id, Name: name, Schema: cmp.Or(space, schema.PublicSchema)}
	acl := access.Initial(o, cmp.Or(t.cmd.Owner, t.cmd.User), t.cmd.Owner, func(name string) *pb.SQLObject { return t.objectNamed(access.KindACL, name) })
	if acl != nil {
		acl.Version, acl.CreatedMicros = 1, t.cmd.TimeMicros
		t.setObject(acl)
	}
}

func (t *tx) setObject(o *pb.SQLObject) {
	t.objects.set(tableKey(o.Id), o)
	t.changed(objectEntity(o))
}

// transferAccess moves grants and policies to the remaining table when one table of a hybrid table
// is dropped.
func (t *tx) transferAccess(tab *pb.Table) {
	other := t.OtherHalf(tab)
	if other == nil {
		return
	}
	for _, o := range slices.Collect(t.Objects()) {
		if isAccessObject(o) && slices.Index(o.Uses, tab.Id) == 0 {
			t.setObject(access.Moved(o, other.Id))
		}
	}
}

// hasSecurityPolicies reports whether policies hide rows or values of a table.
func (s *State) hasSecurityPolicies(tab *pb.Table) bool {
	id := tab.Id
	if other := s.OtherHalf(tab); other != nil {
		id = min(id, other.Id)
	}
	return access.New(s.Users(), s.Objects(), nil).HasRestrictions(id)
}

// enableRowSecurity enables row-level security without policies (default deny), so that a copy of a
// protected table does not expose its rows.
func (t *tx) enableRowSecurity(tab *pb.Table) {
	o, edits := access.Object{Kind: access.Table, ID: tab.Id}, access.New(t.Users(), t.Objects(), nil).Edit()
	if other := t.OtherHalf(tab); other != nil {
		o.ID = min(o.ID, other.Id)
	}
	edits.Of(o).RowSecurity = true
	for _, cmd := range edits.Commands() {
		acl := cmd.GetPutObject().Object
		acl.Version++
		t.setObject(acl)
	}
}
