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
	"github.com/alluviumdb/alluvium/security/auth"
)

// maxRoleName is PostgreSQL's maximum identifier length.
const maxRoleName = 63

// CheckName validates the name of a new role.
func CheckName(name string) error {
	bad := func(r rune) bool { return r == ':' || r == unicode.ReplacementChar || !unicode.IsPrint(r) }
	switch {
	case name == "" || len(name) > maxRoleName:
		return fmt.Errorf("a name must be 1 to %d bytes long, not %d", maxRoleName, len(name))
	case strings.ContainsFunc(name, bad) || strings.TrimSpace(name) != name:
		return fmt.Errorf("name %q contains invalid characters", name)
	case Reserved(name), name == auth.TokenUser, name == auth.ClusterUser, name == auth.EmergencyUser:
		return fmt.Errorf("role name %q is reserved", name)
	}
	return nil
}

// Reserved reports whether a role name is reserved.
func Reserved(name string) bool {
	return name == Public || name == "none" || strings.HasPrefix(name, "pg_") || Predefined(name)
}

// Account returns a role's login account. ok is false if u is nil, has NOLOGIN, or has expired at
// now.
func Account(u *pb.User, now time.Time) (a auth.Account, ok bool) {
	if u == nil || u.NoLogin || u.ValidUntilMicros != 0 && now.UnixMicro() >= u.ValidUntilMicros {
		return a, false
	}
	return auth.Account{ID: accountID(u), Verifier: u.ScramVerifier, Admin: u.Admin}, true
}

// Verifier returns the SCRAM verifier to store. A precomputed verifier, as psql sends, is returned
// unchanged. Any user can set one, so its size and the cost of checking a password are limited.
func Verifier(password string) (string, error) {
	const maxIterations, maxSaltBytes = 1 << 16, 256
	stored, err := auth.ParseVerifier(password)
	if err != nil {
		return auth.NewVerifier(password)
	}
	if stored.Iters > maxIterations || len(stored.Salt) > maxSaltBytes {
		return "", fmt.Errorf("a SCRAM verifier can have at most %d iterations and a salt of at most %d bytes", maxIterations, maxSaltBytes)
	}
	return password, nil
}

// Attributes returns a copy of given with lower-case keys, or nil if it is empty.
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

// Superuser reports whether a principal is an administrator, like
// EffectivePrivileges.Can(Administer), for callers that have no Model. find returns nil for an
// unknown role.
func Superuser(find func(name string) *pb.User, p *auth.Principal) bool {
	roles := p.Roles
	switch u := find(p.User); {
	case len(p.Filters) > 0, p.ApplicationSigned(), hasReplacedRole(find, p):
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

// WithoutPassword returns a copy of a role with its verifier removed.
func WithoutPassword(u *pb.User) *pb.User {
	out := proto.CloneOf(u)
	out.ScramVerifier = ""
	return out
}

// RequiresAuth reports whether the existence of role u disables passwordless logins on a demo
// cluster. That is the case if u has a password or is an administrator. A role created only as a
// target for SET ROLE has no such effect.
func RequiresAuth(u *pb.User) bool { return u.ScramVerifier != "" || u.Admin }

// PutRole returns a compare-and-swap command that replaces old (nil to create) with next (nil to
// drop). It assigns a new role its ID.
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

// Disown returns the commands that apply REASSIGN OWNED to the dropped tables, or DROP OWNED if heir is "".
// It omits redundant commands, because each decodes the privileges of all dropped tables while the log waits.
func Disown(roles []string, heir string) (cmds []*pb.Command) {
	for _, role := range slices.Compact(slices.Sorted(slices.Values(roles))) {
		if role == heir {
			continue
		}
		cmds = append(cmds, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: role}, Disown: true, Heir: heir}}})
	}
	return cmds
}

// Join adds or updates a membership and reports whether u changed.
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

// MembershipOf returns u's direct membership in role, or nil.
func MembershipOf(u *pb.User, role string) *pb.Membership {
	for _, m := range u.GetMemberOf() {
		if m.Role == role {
			return m
		}
	}
	return nil
}

// Leave removes u's direct membership in role.
func Leave(u *pb.User, role string) {
	u.MemberOf = slices.DeleteFunc(u.MemberOf, func(m *pb.Membership) bool { return m.Role == role })
}

// Reach returns the roles that are reachable from the roles in from, in breadth-first order. It
// traverses only memberships for which follow returns true.
func Reach(find func(name string) *pb.User, from []string, follow func(member *pb.User, m *pb.Membership) bool) []string {
	out, seen := slices.Clone(from), map[string]bool{}
	for _, name := range from {
		seen[name] = true
	}
	for i := 0; i < len(out); i++ {
		u := find(out[i])
		for _, m := range u.GetMemberOf() {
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
