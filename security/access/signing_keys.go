package access

import (
	"crypto/rand"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/auth"
)

// signingKeyPrefix and a key's name form the internal attribute that stores the key's salt. Keys are
// part of their role, so they are dropped with it.
const signingKeyPrefix = "KEY "

// maxSigningKeys limits the keys of one role.
const maxSigningKeys = 16

// administrative holds the privileges on the database that an application token never has.
const administrative = Operate | Keys | Audit | Erase | Roles | Administer

var signingKeyName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,63}$`)

// SigningKeyNames returns the sorted names of a role's signing keys. The result is not nil.
func SigningKeyNames(u *pb.User) []string {
	names := []string{}
	for attribute := range u.GetAttributes() {
		if name, ok := strings.CutPrefix(attribute, signingKeyPrefix); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// AddSigningKey gives u a new key, which replaces any key of that name.
func AddSigningKey(u *pb.User, name string) (*auth.SigningKey, error) {
	switch {
	case !signingKeyName.MatchString(name):
		return nil, fmt.Errorf("the name of a signing key must be 1 to 63 letters, digits, hyphens or underscores, not %q", name)
	case len(SigningKeyNames(u)) >= maxSigningKeys:
		return nil, fmt.Errorf("role %q already has %d signing keys: revoke one first", u.Name, maxSigningKeys)
	}
	key := &auth.SigningKey{Role: u.Name, Name: name, Salt: rand.Text()}
	setAttribute(u, signingKeyPrefix+name, key.Salt)
	return key, nil
}

// RemoveSigningKey removes a key from u, which must not share its attributes with another pb.User.
func RemoveSigningKey(u *pb.User, name string) { delete(u.Attributes, signingKeyPrefix+name) }

// SigningKey returns a key of a role, or nil. find returns nil for an unknown role.
func SigningKey(find func(name string) *pb.User, role, name string) *auth.SigningKey {
	salt, ok := find(role).GetAttributes()[signingKeyPrefix+name]
	if !ok {
		return nil
	}
	key := &auth.SigningKey{Role: role, Name: name, Salt: salt, Suspended: CheckSigningRoles(find, role)}
	if micros := find(role).ValidUntilMicros; micros != 0 {
		key.Until = time.UnixMicro(micros)
	}
	for _, reached := range Reach(find, []string{role}, AnyMembership) {
		key.Reserved = slices.AppendSeq(key.Reserved, maps.Keys(UserAttributes(find(reached))))
	}
	return key
}

// CheckSigningRoles returns an error if application tokens must not have the given roles, because they
// could then act as a user or an administrator. It follows all memberships.
func CheckSigningRoles(find func(name string) *pb.User, roles ...string) error {
	for _, name := range Reach(find, roles, AnyMembership) {
		switch u := find(name); {
		case name == Administrator, predefined[name].actions&administrative != 0,
			u.GetAdmin(), u.GetCreateRoles(), u.GetBypassRowSecurity(),
			slices.ContainsFunc(u.GetMemberOf(), (*pb.Membership).GetAdmin):
			return fmt.Errorf("role %q has administrative privileges", name)
		case u != nil && !u.NoLogin:
			return fmt.Errorf("role %q can log in", name)
		}
	}
	return nil
}
