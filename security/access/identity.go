package access

import (
	"crypto/rand"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/auth"
)

// idAttribute is the role attribute that stores a random ID, which distinguishes a role from a
// dropped role of the same name. User-supplied attribute names are folded to lower case, so no user
// can read or set this attribute. The administrator that is created with the cluster has no ID.
const idAttribute = "ID"

// ID returns the ID of a role, or "" if it has none or is nil.
func ID(u *pb.User) string { return u.GetAttributes()[idAttribute] }

// AssignID gives a new role its ID.
func AssignID(u *pb.User) { setAttribute(u, idAttribute, rand.Text()) }

// ExpectID returns an entry of pb.Command.ExpectedRoles that u meets until it is dropped.
func ExpectID(u *pb.User) *pb.User {
	return &pb.User{Name: u.Name, Attributes: map[string]string{idAttribute: ID(u)}, NoInherit: true}
}

// ExpectRights is like ExpectID, but u must also keep its memberships and the attributes that authorize DDL.
func ExpectRights(u *pb.User) *pb.User {
	want := ExpectID(u)
	want.Admin, want.CreateRoles, want.NoInherit, want.MemberOf = u.Admin, u.CreateRoles, u.NoInherit, u.MemberOf
	return want
}

// Meets reports whether u, which may be nil, has the ID of want and at least its rights.
func Meets(u, want *pb.User) bool {
	if u == nil || ID(u) != ID(want) || want.Admin && !u.Admin || want.CreateRoles && !u.CreateRoles || !want.NoInherit && u.NoInherit {
		return false
	}
	memberOf := map[string]*pb.Membership{} // both lists can have thousands of roles
	for _, m := range u.MemberOf {
		memberOf[m.Role] = m
	}
	return !slices.ContainsFunc(want.MemberOf, func(w *pb.Membership) bool {
		m := memberOf[w.Role]
		return m == nil || w.Admin && !m.Admin || !w.NoInherit && m.NoInherit || !w.NoSet && m.NoSet
	})
}

// internalAttribute reports whether an attribute stores a role's ID or one of its signing keys.
func internalAttribute(name string) bool {
	return name == idAttribute || strings.HasPrefix(name, signingKeyPrefix)
}

// KeepInternalAttributes copies the ID and signing keys of old, which may be nil, to the role that
// replaces it.
func KeepInternalAttributes(old, next *pb.User) {
	for name, value := range old.GetAttributes() {
		if internalAttribute(name) {
			setAttribute(next, name, value)
		}
	}
}

// UserAttributes returns a copy of a role's attributes without its ID and signing keys.
func UserAttributes(u *pb.User) map[string]string {
	out := maps.Clone(u.GetAttributes())
	maps.DeleteFunc(out, func(name, _ string) bool { return internalAttribute(name) })
	return out
}

// setAttribute sets an attribute of u. It copies the map first, because several pb.User values can
// share it.
func setAttribute(u *pb.User, name, value string) {
	attributes := map[string]string{}
	maps.Copy(attributes, u.Attributes)
	attributes[name] = value
	u.Attributes = attributes
}

// accountID returns the auth.Account.ID of a role. It is never empty, even if the role has no ID.
func accountID(u *pb.User) string { return "role:" + ID(u) }

// hasReplacedRole reports whether a role of p's token has been dropped and created again. find returns nil for an
// unknown role.
func hasReplacedRole(find func(name string) *pb.User, p *auth.Principal) bool {
	for name, id := range p.RoleIDs {
		if u := find(name); u != nil && ID(u) != id {
			return true
		}
	}
	return false
}

// logsIn reports whether u, which may be nil, is enabled and is the role that p authenticated as.
func logsIn(p *auth.Principal, u *pb.User) bool {
	return u != nil && !u.NoLogin && (p.AccountID == "" || p.AccountID == accountID(u))
}
