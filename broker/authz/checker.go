// Package authz decides what a session may read, write and define. It resolves the current role,
// checks privileges and ownership, and supplies row-level security policies and column masks to the
// planner. Package access holds the roles, grants and policies, and package stmt/grant changes
// them.
//
// An author is a user who wrote SQL that another user's session runs, such as a view or a dashboard
// query. That SQL is also limited to the author's privileges.
package authz

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Login is the identity with which a session was opened. session.Options documents the fields.
type Login struct {
	User, Database    string
	Principal, Author *auth.Principal
	Reader, ReadsOnly bool
}

// Checker authorizes the statements of one session. It derives the current role from the settings
// and the catalog on every check, so SET ROLE, GRANT and REVOKE take effect immediately.
type Checker struct {
	Login
	Explaining ExplainMode // set while planning for EXPLAIN

	settings   *settings.Values
	shared     catalog.Reader // the committed catalog
	txn        *txn.Txn
	cached     atomic.Pointer[Identity] // last result of Identity; atomic because query workers also read it
	authorRole string                   // role that wrote the running SQL; set by LimitToOwner
	beforeDDL  *Identity                // set by BeginDDL
}

// NewChecker returns a Checker for the session that has the transaction state tx.
func NewChecker(login Login, values *settings.Values, tx *txn.Txn) *Checker {
	return &Checker{Login: login, settings: values, shared: tx.Shared, txn: tx}
}

// catalog returns the session's view of the catalog, which includes its uncommitted DDL.
func (az *Checker) catalog() catalog.Reader { return az.txn.Catalog() }

// Identity is the effective identity of a session, with the inputs that it was derived from. It is
// immutable.
type Identity struct {
	Model *access.Model
	// authorization and role are the settings session_authorization and role.
	authorization, role string
	authorRole          string // role whose privileges further limit reads because it wrote the SQL; see Checker.LimitToOwner

	// Session has the privileges of session_user, and Current those of current_user.
	Session, Current  *access.EffectivePrivileges
	SessionUser, User string
}

// noRoles is an access control model without users or grants. A Checker uses it if it has no
// catalog.
var noRoles = access.New(slices.Values([]*pb.User{}), slices.Values([]*pb.SQLObject{}), nil)

// Identity returns the session's effective identity. It is recomputed whenever the access model or
// a role setting has changed.
func (az *Checker) Identity() *Identity {
	m := noRoles
	authorization, role := az.settings.Roles()
	if az.shared != nil {
		m = az.catalog().Access()
	}
	if a := az.cached.Load(); a != nil && a.Model == m && a.authorization == authorization && a.role == role && a.authorRole == az.authorRole {
		return a
	}
	a := az.identityFor(m, authorization, role)
	az.cached.Store(a)
	return a
}

// identityFor computes the identity for values of session_authorization and role.
func (az *Checker) identityFor(m *access.Model, authorization, role string) *Identity {
	a := &Identity{Model: m, authorization: authorization, role: role, authorRole: az.authorRole, Session: az.loginPrivileges(m), SessionUser: az.User}
	// Check that the session may assume the roles in session_authorization and role, although SET
	// has already checked that. The settings can come from other sources, and the role membership
	// may have been revoked since. An invalid setting leaves the session with an anonymous
	// identity.
	nobody := m.Of(&auth.Principal{})
	switch {
	case authorization == az.User || authorization == "":
	case a.Session.Superuser() && m.Exists(authorization):
		a.Session, a.SessionUser = a.Session.As(authorization), authorization
	default:
		a.Session = nobody
	}
	switch a.Current, a.User = a.Session, a.SessionUser; {
	case role == settings.NoRole:
	case m.Exists(role) && a.Session.CanSetRole(role):
		a.Current, a.User = a.Session.As(role), role
	default:
		a.Current = nobody
	}
	switch {
	case az.authorRole != "":
		a.Current = a.Current.LimitedTo(m.OfRole(az.authorRole))
	case az.Author != nil && !az.loginPrivileges(m).Trusts(m.Of(az.Author)):
		a.Current = a.Current.LimitedTo(m.Of(az.Author))
	}
	return a
}

// loginPrivileges returns the privileges of the authenticated user. If there is no principal or the
// cluster has no users, Login.Reader determines whether the session is limited to the analyst role.
func (az *Checker) loginPrivileges(m *access.Model) *access.EffectivePrivileges {
	switch p := az.Principal; {
	case p != nil && (p.External || p.Trusted || len(p.Filters) > 0 || !m.Empty()):
		return m.Of(p)
	case az.Reader:
		return m.OfRole(access.Analyst)
	}
	return m.OfRole("")
}

// Privileges returns the privileges of current_user.
func (az *Checker) Privileges() *access.EffectivePrivileges { return az.Identity().Current }

// Require fails unless the session has a cluster-wide privilege.
func (az *Checker) Require(a access.Action) error {
	if az.Privileges().Can(a) {
		return nil
	}
	err := sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for user %s", az.Identity().User)
	if a == access.Administer {
		return err.WithHint("Only administrators can perform this operation.")
	}
	return err.WithHint("This requires the %s privilege on the database.", a)
}

// Denied returns the "permission denied" error for an object.
func Denied(o access.Object) *sqlerr.Error {
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for %s %s", o.Kind, o.Name)
}

// NotOwner returns the "must be owner" error for an object.
func NotOwner(o access.Object) *sqlerr.Error {
	return sqlerr.New(sqlerr.InsufficientPrivilege, "must be owner of %s %s", o.Kind, o.Name)
}

// CheckSchemaUsage requires USAGE on the schema of o.
func CheckSchemaUsage(privileges *access.EffectivePrivileges, o access.Object) error {
	if space := privileges.Model().Schema(o.Schema); !privileges.On(space, 0).Has(access.Usage) {
		return Denied(space)
	}
	return nil
}

// CheckNotReadOnly rejects sessions that are read-only regardless of their privileges: dashboards,
// and tokens with row filters.
func (az *Checker) CheckNotReadOnly() error {
	if az.ReadsOnly {
		return txn.ErrReadOnlyRequest
	}
	if len(az.Privileges().Filters()) > 0 {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: a token with row filters is read-only")
	}
	return nil
}

// CheckConnect requires the CONNECT privilege.
func (az *Checker) CheckConnect() error {
	if !az.Identity().Session.On(access.Cluster, 0).Has(access.Connect) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for database %q", az.Database).WithDetail("User does not have CONNECT privilege.")
	}
	return nil
}

// CheckSetRole checks SET ROLE and SET SESSION AUTHORIZATION.
func (az *Checker) CheckSetRole(setting, name string) error {
	a := az.Identity()
	switch {
	case setting == "role" && name == settings.NoRole, setting != "role" && name == az.User:
	case !a.Model.Exists(name):
		return sqlerr.New(sqlerr.InvalidParameter, "role %q does not exist", name)
	case setting == "role" && !a.Session.CanSetRole(name):
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set role %q", name)
	case setting != "role" && !az.loginPrivileges(a.Model).Superuser():
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set session authorization %q", name)
	}
	return nil
}

// PrivilegesOf returns the privileges of a role, or of the session if user is "".
func (az *Checker) PrivilegesOf(user string) *access.EffectivePrivileges {
	if a := az.Identity(); user != "" && user != a.User {
		return a.Model.OfRole(user)
	}
	return az.Privileges()
}

// TokenFilters returns the row filters that the session's login token imposes on a table. It fails
// if any filter names an unknown or a replaced table, because renaming a table would otherwise
// disable its filter.
func (az *Checker) TokenFilters(ctx context.Context, o access.Object) (out []string, err error) {
	for name, cond := range az.Privileges().Filters() {
		v := syntax.RangeVarOf(strings.SplitN(name, ".", 2))
		rel, err := az.shared.Find(ctx, []string{"public"}, v.Schemaname, v.Relname)
		switch {
		case err != nil:
			return nil, err
		case rel == nil || rel.Table == nil:
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: a row filter in the access token refers to %q, which is not a table", name)
		case !az.Privileges().FilterWasFor(name, rel.ID):
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: a row filter in the access token refers to %q, which is now another table", name).
				WithHint("Create a new token.")
		case rel.ID == o.ID:
			out = append(out, cond)
		}
	}
	slices.Sort(out)
	return out, nil
}

// BillingPrincipal returns the principal whose quotas are charged for the session's statements.
// After SET ROLE, the principal has both the original and the new roles, so SET ROLE cannot bypass
// a quota.
func (az *Checker) BillingPrincipal() resource.Principal {
	a := az.Identity()
	roles := a.Session.Roles()
	if len(roles) > 0 && roles[0] == az.User {
		roles = roles[1:]
	}
	if a.Current != a.Session {
		roles = slices.Concat(roles, a.Current.Roles())
	}
	return resource.Principal{User: az.User, Roles: roles}
}
