package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/auth"
)

// maxRoleName is the length of names in PostgreSQL.
const maxRoleName = 63

// CheckName returns what is wrong with the name of a new role.
func CheckName(name string) error {
	bad := func(r rune) bool { return r == ':' || r == unicode.ReplacementChar || !unicode.IsPrint(r) }
	switch {
	case name == "" || len(name) > maxRoleName:
		return fmt.Errorf("a name must be 1 to %d bytes long, not %d", maxRoleName, len(name))
	case strings.ContainsFunc(name, bad) || strings.TrimSpace(name) != name:
		return fmt.Errorf("name %q contains invalid characters", name)
	case Reserved(name):
		return fmt.Errorf("role name %q is reserved", name)
	}
	return nil
}

// Reserved tells that no role can be made with a name.
func Reserved(name string) bool {
	return name == Public || name == "none" || strings.HasPrefix(name, "pg_") || Predefined(name)
}

// Account returns the account of a role; ok is false for nil, and for one that is disabled or has expired by a time.
func Account(u *pb.User, now time.Time) (a auth.Account, ok bool) {
	if u == nil || u.NoLogin || u.ValidUntilMicros != 0 && now.UnixMicro() >= u.ValidUntilMicros {
		return a, false
	}
	return auth.Account{ID: accountID(u), Verifier: u.ScramVerifier, Admin: u.Admin}, true
}

// Verifier returns what is kept of a password. Clients such as psql send that ready.
func Verifier(password string) (string, error) {
	if _, err := auth.ParseVerifier(password); err == nil {
		return password, nil
	}
	return auth.NewVerifier(password)
}

// Attributes returns attributes under their names in lower case, by which they are asked for; nil for none.
func Attributes(given map[string]string) map[string]string {
	if len(given) == 0 {
		return nil
	}
	out := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		out[strings.ToLower(name)] = given[name]
	}
	return out
}

// Superuser is Rights.Can(Administer) for who has no Model; find returns a role, nil for none.
func Superuser(find func(name string) *pb.User, p *auth.Principal) bool {
	roles := p.Roles
	switch u := find(p.User); {
	case len(p.Filters) > 0:
		return false
	case p.Trusted:
		return true
	case p.External:
	case !logsIn(p, u):
		return false
	case u.Admin:
		return true
	default:
		roles = append([]string{p.User}, roles...)
	}
	return slices.Contains(Reach(find, roles, inherits), Administrator)
}

// Memberships returns the roles that a role is a member of. Users that were made before there
// were privileges read everything, as they always did.
func Memberships(u *pb.User) []*pb.Membership {
	if u == nil || u.Admin || u.Limited {
		return u.GetMemberOf()
	}
	return append([]*pb.Membership{{Role: Analyst}}, u.MemberOf...)
}

// Editable returns a copy of a role that says all that it is a member of.
func Editable(u *pb.User) *pb.User {
	out := proto.CloneOf(u)
	out.MemberOf, out.Limited = Memberships(out), true
	return out
}

// WithoutPassword returns a copy of a role that has none.
func WithoutPassword(u *pb.User) *pb.User {
	out := proto.CloneOf(u)
	out.ScramVerifier = ""
	return out
}

// Closes tells that a cluster with a role asks everybody for a password. A demo stays open while its roles are only
// there to be tried by SET ROLE.
func Closes(u *pb.User) bool { return u.ScramVerifier != "" || u.Admin || !u.Limited }

// PutRole returns the command that replaces a role, unless it is another one than old by then. old is nil for a new role,
// next for one that is dropped. A new role is given its ID.
func PutRole(old, next *pb.User) *pb.Command {
	if old == nil {
		AssignID(next)
	}
	put := &pb.PutUser{User: next, Checked: true, Before: old}
	if next == nil {
		put.User, put.Deleted = &pb.User{Name: old.Name}, true
	}
	return &pb.Command{Body: &pb.Command_PutUser{PutUser: put}}
}

// Join makes a role a member of another, or changes how it is one. It tells whether that is a change.
func Join(u *pb.User, m *pb.Membership) bool {
	i := slices.IndexFunc(u.MemberOf, func(x *pb.Membership) bool { return x.Role == m.Role })
	if i < 0 {
		u.MemberOf = append(u.MemberOf, m)
		return true
	}
	same := proto.Equal(u.MemberOf[i], m)
	u.MemberOf[i] = m
	return !same
}

// MembershipOf returns how a role is itself a member of another, nil if it is none.
func MembershipOf(u *pb.User, role string) *pb.Membership {
	for _, m := range Memberships(u) {
		if m.Role == role {
			return m
		}
	}
	return nil
}

// Leave ends a membership.
func Leave(u *pb.User, role string) {
	u.MemberOf = slices.DeleteFunc(u.MemberOf, func(m *pb.Membership) bool { return m.Role == role })
}

// Reach returns some roles and those that they are members of, directly or not, the nearest first. Only
// memberships count for which follow holds.
func Reach(find func(name string) *pb.User, from []string, follow func(member *pb.User, m *pb.Membership) bool) []string {
	out, seen := slices.Clone(from), map[string]bool{}
	for _, name := range from {
		seen[name] = true
	}
	for i := 0; i < len(out); i++ {
		u := find(out[i])
		for _, m := range Memberships(u) {
			if !seen[m.Role] && follow(u, m) {
				out, seen[m.Role] = append(out, m.Role), true
			}
		}
	}
	return out
}

// AnyMembership is the argument of Reach that follows all memberships.
func AnyMembership(*pb.User, *pb.Membership) bool { return true }

func inherits(u *pb.User, m *pb.Membership) bool { return !u.NoInherit && !m.NoInherit }

func maySet(_ *pb.User, m *pb.Membership) bool { return !m.NoSet }
