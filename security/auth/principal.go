package auth

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// Principal is an authenticated identity with the roles, attributes and filters that its login
// method supplied. It is immutable.
type Principal struct {
	// User is the user name. External users have no stored role.
	User string `json:"user,omitempty"`
	// AccountID is the Account.ID that the user authenticated against, or "" if there is none. It
	// keeps a session of a dropped user from continuing as a new user of the same name.
	AccountID string `json:"-"`
	// External marks an identity from a provider or token. It inherits nothing from a stored role
	// of the same name.
	External bool `json:"external,omitempty"`
	// Trusted marks a superuser that has no account. Such a client has presented the cluster secret
	// or the emergency password, or has connected over loopback while no password is required.
	Trusted bool `json:"trusted,omitempty"`
	// Token is true for a login with a token from Gate.Mint or an application. Such a login cannot
	// change passwords or create shared links, because the effects would outlive the token.
	Token bool `json:"token,omitempty"`
	// Unnamed is true for a token with roles but without a subject. Its user name is random.
	Unnamed bool `json:"unnamed,omitempty"`
	// Roles are granted for this login only, by groups or a token.
	Roles []string `json:"roles,omitempty"`
	// RoleIDs has the ID that each of a token's Roles had when the token was created. The token must not get the
	// privileges of a later role of the same name.
	RoleIDs map[string]string `json:"roleIds,omitempty"`
	// Attributes are available to policies and override stored attributes.
	Attributes map[string]string `json:"attributes,omitempty"`
	// Filters are SQL predicates by table name. They apply in addition to policies, even to
	// administrators.
	Filters map[string]string `json:"filters,omitempty"`
	// FilteredTables has the ID that each table in Filters had when the token was created. Grants and views
	// follow a renamed table, so the token must not work once another table has taken the name.
	FilteredTables map[string]uint32 `json:"filteredTables,omitempty"`
}

// AdminIssued reports whether p comes from a token whose roles and row filters an administrator
// chose. The filters of any other token were written by the user that the token acts as.
func (p *Principal) AdminIssued() bool {
	return p.Token && p.External && strings.HasPrefix(p.User, tokenPrefix)
}

// ApplicationSigned reports whether p comes from a token that was signed with a SigningKey.
func (p *Principal) ApplicationSigned() bool {
	return p.External && strings.HasPrefix(p.User, resource.ApplicationPrefix)
}

// StableID identifies the client behind p. It stays the same when the client renews its token or logs
// in with another method, and differs between tenants, even if they share a user name.
func (p *Principal) StableID() string {
	user, roles := p.User, []string(nil)
	if p.Unnamed {
		user = tokenPrefix
	}
	// An administrator can tell tenants apart by the roles of their tokens. The roles from an identity
	// provider are left out, because they change with the user's groups.
	if p.AdminIssued() {
		roles = p.Roles
	}
	return fmt.Sprintf("%q %q %t %q %q", user, p.AccountID, p.External, roles, p.Attributes)
}

// SessionOwner returns the name under which p's sessions can list and cancel each other's statements. It
// is the user name, except that tokens of different tenants can have the same subject.
func (p *Principal) SessionOwner() string {
	if p.AdminIssued() || p.ApplicationSigned() {
		return fmt.Sprintf("%s%x", tokenPrefix, sha256.Sum256([]byte(p.StableID())))
	}
	return p.User
}

// SigningRole returns the role whose key signed p's token, or "" for any other login.
func (p *Principal) SigningRole() string {
	if !p.ApplicationSigned() || len(p.Roles) == 0 {
		return ""
	}
	return p.Roles[0]
}

// Equal reports whether p and q match in every field except AccountID.
func (p *Principal) Equal(q *Principal) bool {
	return p.User == q.User && p.External == q.External && p.Trusted == q.Trusted && p.Token == q.Token && p.Unnamed == q.Unnamed &&
		slices.Equal(p.Roles, q.Roles) && maps.Equal(p.Attributes, q.Attributes) && maps.Equal(p.Filters, q.Filters) &&
		maps.Equal(p.FilteredTables, q.FilteredTables) && maps.Equal(p.RoleIDs, q.RoleIDs)
}
