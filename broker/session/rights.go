package session

import (
	"context"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Identity is who a session is at the moment, and what that follows from.
type Identity struct {
	model *access.Model
	// authorization and role are the settings session_authorization and role.
	authorization, role string
	authorRole          string // as in Session

	// session are the rights of session_user, current those of current_user.
	session, current  *access.Rights
	sessionUser, user string
}

// noRoles is the model of an engine without a catalog.
var noRoles = access.New(slices.Values([]*pb.User{}), slices.Values([]*pb.SQLObject{}), nil)

// identity returns who the session is. It is asked anew for each statement, so that what is granted and revoked counts at once.
func (az *Checker) identity() *Identity {
	m, k := noRoles, az.settings.parsed()
	if az.shared != nil {
		m = az.catalog().Access()
	}
	if a := az.cached.Load(); a != nil && a.model == m && a.authorization == k.authorization && a.role == k.role && a.authorRole == az.authorRole {
		return a
	}
	a := az.identityFor(m, k.authorization, k.role)
	az.cached.Store(a)
	return a
}

// identityFor returns who the session is with some settings.
func (az *Checker) identityFor(m *access.Model, authorization, role string) *Identity {
	a := &Identity{model: m, authorization: authorization, role: role, authorRole: az.authorRole, session: az.loginRights(m), sessionUser: az.User}
	// Settings come by more ways than SET, and what was allowed then may not be any more.
	nobody := m.Of(&auth.Principal{})
	switch {
	case authorization == az.User || authorization == "":
	case a.session.Superuser() && m.Exists(authorization):
		a.session, a.sessionUser = a.session.As(authorization), authorization
	default:
		a.session = nobody
	}
	switch a.current, a.user = a.session, a.sessionUser; {
	case role == noRole:
	case m.Exists(role) && a.session.MayBecome(role):
		a.current, a.user = a.session.As(role), role
	default:
		a.current = nobody
	}
	switch {
	case az.authorRole != "":
		a.current = a.current.LimitedTo(m.OfRole(az.authorRole))
	case az.Author != nil && !az.loginRights(m).Trusts(m.Of(az.Author)):
		a.current = a.current.LimitedTo(m.Of(az.Author))
	}
	return a
}

// noRole is the setting role without SET ROLE.
const noRole = "none"

// loginRights are those of who has logged in. Where the cluster has no users, or no login tells of one, Options.Reader decides.
func (az *Checker) loginRights(m *access.Model) *access.Rights {
	switch p := az.Principal; {
	case p != nil && (p.External || p.Trusted || len(p.Filters) > 0 || !m.Empty()):
		return m.Of(p)
	case az.Reader:
		return m.OfRole(access.Analyst)
	}
	return m.OfRole("")
}

// rights returns what the session may do now.
func (az *Checker) rights() *access.Rights { return az.identity().current }

// Rights implements catalog.Viewer.
func (f sessionFuncs) Rights() *access.Rights { return f.s.authz.rights() }

// catalogVersion changes whenever a statement may mean something else to the session: by definitions, or by who it is.
func (tx *Txn) catalogVersion() uint64 { return tx.catalog().Version() ^ tx.settings.parsed().roleHash }

// sharedVersion is version without the session's own definitions.
func (tx *Txn) sharedVersion() uint64 {
	return tx.Shared.Version() ^ tx.settings.parsed().roleHash
}

// require refuses who may not do something to the cluster.
func (az *Checker) require(a access.Action) error {
	if az.rights().Can(a) {
		return nil
	}
	err := sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for %s", az.identity().user)
	if a == access.Administer {
		return err.WithHint("Only administrators can perform this operation.")
	}
	return err.WithHint("This requires the %s privilege on the database.", a)
}

func denied(o access.Object) *sqlerr.Error {
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for %s %s", o.Kind, o.Name)
}

func notOwner(o access.Object) *sqlerr.Error {
	return sqlerr.New(sqlerr.InsufficientPrivilege, "must be owner of %s %s", o.Kind, o.Name)
}

// checkSchemaUsage refuses an object in a schema that the session may not look into.
func checkSchemaUsage(rights *access.Rights, o access.Object) error {
	if space := rights.Model().Schema(o.Schema); !rights.On(space, 0).Has(access.Usage) {
		return denied(space)
	}
	return nil
}

var errReadOnlyRequest = sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: the request is read-only")

// checkNotReadOnly refuses sessions that only read whatever they are granted: those of tokens with filters, and of dashboards.
func (az *Checker) checkNotReadOnly() error {
	if az.ReadsOnly {
		return errReadOnlyRequest
	}
	if len(az.rights().Filters()) > 0 {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: a token with row filters is read-only")
	}
	return nil
}

// checkConnect refuses who has no privilege CONNECT.
func (az *Checker) checkConnect() error {
	if !az.identity().session.On(access.Cluster, 0).Has(access.Connect) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for database %q", az.Database).WithDetail("User does not have CONNECT privilege.")
	}
	return nil
}

// checkSetRole checks SET ROLE and SET SESSION AUTHORIZATION.
func (az *Checker) checkSetRole(setting, name string) error {
	a := az.identity()
	switch {
	case setting == "role" && name == noRole, setting != "role" && name == az.User:
	case !a.model.Exists(name):
		return sqlerr.New(sqlerr.InvalidParameter, "role %q does not exist", name)
	case setting == "role" && !a.session.MayBecome(name):
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set role %q", name)
	case setting != "role" && !az.loginRights(a.model).Superuser():
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set session authorization %q", name)
	}
	return nil
}

// rightsOf returns those of a role, for "" the session's own.
func (az *Checker) rightsOf(user string) *access.Rights {
	if a := az.identity(); user != "" && user != a.user {
		return a.model.OfRole(user)
	}
	return az.rights()
}

// Allowed implements fn.Privileged.
func (f sessionFuncs) Allowed(q fn.PrivilegeQuestion) (allowed, known bool) {
	return f.s.txn.catalog().Allowed(f.s.authz.rightsOf(q.User), q)
}

// HasRole implements fn.Privileged.
func (f sessionFuncs) HasRole(user, role, how string) bool {
	r := f.s.authz.rightsOf(user)
	return map[string]func(string) bool{"member": r.Member, "usage": r.Has, "set": r.MayBecome, "admin": r.Administers}[how](role)
}

// RowSecurity implements fn.Privileged.
func (f sessionFuncs) RowSecurity(table uint32) bool {
	o, ok := f.s.txn.catalog().Protected(table)
	return ok && f.s.authz.rights().Rows(o, access.Select) != nil
}

// Attribute implements fn.Privileged.
func (f sessionFuncs) Attribute(name string) (string, bool) {
	return f.s.authz.rights().Attribute(strings.ToLower(name))
}

// SessionUser implements fn.Privileged.
func (f sessionFuncs) SessionUser() string { return f.s.authz.identity().sessionUser }

// tokenFilters returns the conditions that the token of the login has for a table. One for a name that is no table's makes
// the token useless: the table may have been renamed.
func (az *Checker) tokenFilters(ctx context.Context, o access.Object) (out []string, err error) {
	for name, cond := range az.rights().Filters() {
		v := rangeVarOf(strings.SplitN(name, ".", 2))
		k, err := az.shared.Find(ctx, []string{"public"}, v.Schemaname, v.Relname)
		switch {
		case err != nil:
			return nil, err
		case k == nil || k.Table == nil:
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: the token has a row filter for %q, which is not a table", name)
		case k.ID == o.ID:
			out = append(out, cond)
		}
	}
	slices.Sort(out)
	return out, nil
}
