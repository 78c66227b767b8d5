package state

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/security/access"
)

// roleCatalog holds the users and roles.
//
// The proposer authorizes role changes. roleCatalog enforces the invariants that concurrent changes
// could break: an administrator remains, membership has no cycles, and no grant names a dropped
// role, whose privileges a new role of that name would inherit.
type roleCatalog struct {
	users sortedMap[*pb.User] // users and roles, by name
}

// Get returns the user with that name, nil if there is none.
func (r *roleCatalog) Get(name string) *pb.User {
	v, _ := r.users.Get(name)
	return v
}

// All iterates over the users by name.
func (r *roleCatalog) All() iter.Seq[*pb.User] { return valuesWithPrefix(r.users, "") }

// Restore stores a role without notifying watchers.
func (r *roleCatalog) Restore(u *pb.User) { r.users.Set(u.GetName(), u) }

// Set stores a role without validating it.
func (r *roleCatalog) Set(e logEntry, v *pb.User) {
	r.users.Set(v.Name, v)
	e.Emit(&pb.Change{Entity: &pb.Change_User{User: v}})
}

// Put creates, alters or drops a role.
func (r *roleCatalog) Put(e logEntry, c *pb.PutUser, objects *objectCatalog) (proto.Message, error) {
	name := c.User.GetName()
	old := r.Get(name)
	switch {
	case name == "":
		return nil, apierr.Invalid("the user has no name")
	case c.Deleted && old == nil:
		return nil, apierr.NotFound("user %q does not exist", name)
	case c.Checked && c.Before == nil && old != nil:
		return nil, apierr.Conflict("role %q already exists", name)
	case c.Checked && c.Before != nil && !proto.Equal(c.Before, old):
		return nil, apierr.Conflict("role %q was modified concurrently", name)
	case slices.ContainsFunc(c.Members, func(m *pb.User) bool { return !proto.Equal(m, r.Get(m.Name)) }):
		return nil, apierr.Conflict("a member of role %q was modified concurrently", name)
	case c.Deleted && !access.RequiresAuth(old):
		return nil, r.drop(e, old, objects)
	// Skip the check that an administrator remains if the role does not make the cluster require
	// authentication (see access.RequiresAuth). A demo cluster, for example, has no administrator.
	case !c.Deleted && !access.RequiresAuth(c.User) && !old.GetAdmin():
	case (c.Deleted || !permanentAdmin(c.User)) && !r.otherAdmin(name):
		if c.Deleted {
			return nil, apierr.Conflict("user %q cannot be deleted: there is no other administrator", name)
		}
		return nil, apierr.Conflict("user %q is the only administrator and must keep the ADMIN role and be able to log in with a non-expiring password", name)
	case c.Deleted:
		return nil, r.drop(e, old, objects)
	}
	for _, m := range c.User.MemberOf {
		if !r.Exists(m.Role) {
			return nil, apierr.NotFound("role %q does not exist", m.Role)
		}
		if slices.Contains(access.Reach(r.Get, []string{m.Role}, access.AnyMembership), name) {
			return nil, apierr.Conflict("role %q is a member of role %q: circular membership is not allowed", m.Role, name)
		}
	}
	r.Set(e, proto.CloneOf(c.User))
	return nil, nil
}

// permanentAdmin reports whether u is an administrator who can always log in. That requires a
// password, because the state does not record whether certificates are accepted.
func permanentAdmin(u *pb.User) bool {
	return u.Admin && !u.NoLogin && u.ValidUntilMicros == 0 && u.ScramVerifier != ""
}

// otherAdmin reports whether an administrator of another name exists.
func (r *roleCatalog) otherAdmin(name string) bool {
	for u := range r.All() {
		if permanentAdmin(u) && u.Name != name {
			return true
		}
	}
	return false
}

// Exists reports whether a stored or predefined role has that name.
func (r *roleCatalog) Exists(name string) bool { return r.Get(name) != nil || access.Predefined(name) }

// drop drops a role and its memberships. It fails if an object references the role.
func (r *roleCatalog) drop(e logEntry, u *pb.User, objects *objectCatalog) error {
	for o := range objects.All() {
		if roles, _ := access.RolesOf(o); slices.Contains(roles, u.Name) {
			return apierr.Conflict("role %q cannot be dropped because it owns objects or is referenced by privileges or policies: "+
				"use DROP OWNED BY or REASSIGN OWNED BY first", u.Name)
		}
	}
	r.users.Delete(u.Name)
	e.Emit(&pb.Change{Deleted: true, Entity: &pb.Change_User{User: u}})
	for _, member := range r.Members(u.Name) {
		member = proto.CloneOf(member)
		access.Leave(member, u.Name)
		r.Set(e, member)
	}
	return nil
}

// Members returns the direct members of a role.
func (r *roleCatalog) Members(role string) []*pb.User {
	return slices.DeleteFunc(slices.Collect(r.All()), func(u *pb.User) bool { return access.MembershipOf(u, role) == nil })
}

// CheckReferences rejects grants, policies and owners that name unknown roles.
func (r *roleCatalog) CheckReferences(e logEntry, o *pb.SQLObject) error {
	roles, err := access.RolesOf(o)
	if err != nil {
		return apierr.Invalid("could not read %s %s: %v", o.Kind, o.Name, err)
	}
	if e.Command.Owner != "" {
		// The new object's owner must exist too, because a view without an owner would run with
		// administrator privileges.
		roles = append(roles, e.Command.Owner)
	}
	if i := slices.IndexFunc(roles, func(name string) bool { return !r.Exists(name) }); i >= 0 {
		return apierr.NotFound("role %q does not exist", roles[i])
	}
	return nil
}
