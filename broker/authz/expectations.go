package authz

import (
	"cmp"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
)

// BeginDDL must precede the checks of a DDL statement, and end must follow the statement. Its commands then expect
// roles and owners as they are now, so they also fail after a change between two of those checks.
func (az *Checker) BeginDDL() (end func()) {
	az.beforeDDL = az.Identity()
	return func() { az.beforeDDL = nil }
}

// identityBeforeDDL returns the identity as of BeginDDL, or the current one in any other statement.
func (az *Checker) identityBeforeDDL() *Identity { return cmp.Or(az.beforeDDL, az.Identity()) }

// expectedRoles returns pb.Command.ExpectedRoles for cmds: the roles whose privileges the session can use, and
// the roles that cmds name.
func (az *Checker) expectedRoles(cmds []*pb.Command) []*pb.User {
	before, now := az.identityBeforeDDL(), az.Identity()
	expected := map[string]*pb.User{}
	for _, cmd := range cmds {
		for _, name := range namedRoles(cmd) {
			if u := cmp.Or(before.Model.Role(name), now.Model.Role(name)); u != nil {
				expected[name] = access.ExpectID(u)
			}
		}
	}
	// A user administers every role that they have created. That matters only for the roles that cmds name.
	isUnused := func(m *pb.Membership) bool { return m.NoInherit && m.NoSet && expected[m.Role] == nil }
	for _, name := range slices.Concat(az.loginPrivileges(before.Model).UsableRoles(), before.Current.Roles()) {
		// A user can be in thousands of groups. One without attributes or memberships needs no entry, because
		// dropping it also ends the user's membership, which the user's own entry detects.
		if u := before.Model.Role(name); u != nil && (u.Admin || u.CreateRoles || len(u.MemberOf) > 0 || name == before.Current.Name()) {
			expected[name] = access.ExpectRights(u)
			expected[name].MemberOf = slices.DeleteFunc(slices.Clone(u.MemberOf), isUnused)
		}
	}
	return slices.SortedFunc(maps.Values(expected), func(a, b *pb.User) int { return cmp.Compare(a.Name, b.Name) })
}

// namedRoles returns the roles that cmd changes or refers to, possibly with duplicates.
func namedRoles(cmd *pb.Command) (names []string) {
	if o := cmd.GetPutObject().GetObject(); o != nil {
		names, _ = access.RolesOf(o) // the controller rejects an unreadable object
	}
	if put := cmd.GetPutUser(); put != nil {
		names = append(names, put.User.Name, put.Heir)
		for _, m := range slices.Concat(put.User.MemberOf, put.Before.GetMemberOf()) {
			names = append(names, m.Role)
		}
	}
	return names
}

// expectedSchemas returns pb.Command.ExpectedSchemas for cmds: the schemas in which they create or name something.
func (az *Checker) expectedSchemas(cmds []*pb.Command) map[string]uint32 {
	expected, model := map[string]uint32{}, az.Identity().Model
	for _, cmd := range cmds {
		raw := cmp.Or(cmd.GetCreateTable().GetTable().GetName(), cmd.GetChangeTable().GetName())
		if o := cmd.GetPutObject().GetObject(); slices.Contains(kindsInSchemas, o.GetKind()) {
			raw = o.Name
		}
		if space, _ := schema.SplitSchema(raw); space != "" { // the schema public cannot be dropped
			expected[space] = model.Schema(space).ID
		}
	}
	return expected
}
