package session

import (
	"context"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// acting is who a session is at the moment, and what that follows from.
type acting struct {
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

// acts returns who the session is. It is asked anew for each statement, so that what is granted and revoked counts at once.
func (s *Session) acts() *acting {
	m, k := noRoles, s.settings.known()
	if s.eng.cfg.Catalog != nil {
		m = s.catalog().Access()
	}
	if a := s.acting.Load(); a != nil && a.model == m && a.authorization == k.authorization && a.role == k.role && a.authorRole == s.authorRole {
		return a
	}
	a := s.actingAs(m, k.authorization, k.role)
	s.acting.Store(a)
	return a
}

// actingAs returns who the session is with some settings.
func (s *Session) actingAs(m *access.Model, authorization, role string) *acting {
	a := &acting{model: m, authorization: authorization, role: role, authorRole: s.authorRole, session: s.loginRights(m), sessionUser: s.opt.User}
	// Settings come by more ways than SET, and what was allowed then may not be any more.
	nobody := m.Of(&auth.Principal{})
	switch {
	case authorization == s.opt.User || authorization == "":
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
	case s.authorRole != "":
		a.current = a.current.LimitedTo(m.OfRole(s.authorRole))
	case s.opt.Author != nil && !s.loginRights(m).Trusts(m.Of(s.opt.Author)):
		a.current = a.current.LimitedTo(m.Of(s.opt.Author))
	}
	return a
}

// noRole is the setting role without SET ROLE.
const noRole = "none"

// loginRights are those of who has logged in. Where the cluster has no users, or no login tells of one, Options.Reader decides.
func (s *Session) loginRights(m *access.Model) *access.Rights {
	switch p := s.opt.Principal; {
	case p != nil && (p.External || p.Trusted || len(p.Filters) > 0 || !m.Empty()):
		return m.Of(p)
	case s.opt.Reader:
		return m.OfRole(access.Analyst)
	}
	return m.OfRole("")
}

// rights returns what the session may do now.
func (s *Session) rights() *access.Rights { return s.acts().current }

// Rights implements catalog.Viewer.
func (f sessionFuncs) Rights() *access.Rights { return f.s.rights() }

// version changes whenever a statement may mean something else to the session: by definitions, or by who it is.
func (s *Session) version() uint64 { return s.catalog().Version() ^ s.settings.known().actor }

// sharedVersion is version without the session's own definitions.
func (s *Session) sharedVersion() uint64 {
	return s.eng.cfg.Catalog.Version() ^ s.settings.known().actor
}

// require refuses who may not do something to the cluster.
func (s *Session) require(a access.Action) error {
	if s.rights().Can(a) {
		return nil
	}
	err := sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for %s", s.acts().user)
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

// mayUse refuses an object in a schema that the session may not look into.
func mayUse(rights *access.Rights, o access.Object) error {
	if space := rights.Model().Schema(o.Schema); !rights.On(space, 0).Has(access.Usage) {
		return denied(space)
	}
	return nil
}

var errReadsOnly = sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: the request is read-only")

// mayChange refuses sessions that only read whatever they are granted: those of tokens with filters, and of dashboards.
func (s *Session) mayChange() error {
	if s.opt.ReadsOnly {
		return errReadsOnly
	}
	if len(s.rights().Filters()) > 0 {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: a token with row filters is read-only")
	}
	return nil
}

// mayConnect refuses who has no privilege CONNECT.
func (s *Session) mayConnect() error {
	if !s.acts().session.On(access.Cluster, 0).Has(access.Connect) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for database %q", s.opt.Database).WithDetail("User does not have CONNECT privilege.")
	}
	return nil
}

// mayBecome checks SET ROLE and SET SESSION AUTHORIZATION.
func (s *Session) mayBecome(setting, name string) error {
	a := s.acts()
	switch {
	case setting == "role" && name == noRole, setting != "role" && name == s.opt.User:
	case !a.model.Exists(name):
		return sqlerr.New(sqlerr.InvalidParameter, "role %q does not exist", name)
	case setting == "role" && !a.session.MayBecome(name):
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set role %q", name)
	case setting != "role" && !s.loginRights(a.model).Superuser():
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to set session authorization %q", name)
	}
	return nil
}

var _ catalog.Viewer = sessionFuncs{}

// rightsOf returns those of a role, for "" the session's own.
func (s *Session) rightsOf(user string) *access.Rights {
	if a := s.acts(); user != "" && user != a.user {
		return a.model.OfRole(user)
	}
	return s.rights()
}

// Allowed implements fn.Privileged.
func (f sessionFuncs) Allowed(q fn.PrivilegeCheck) (allowed, known bool) {
	return f.s.catalog().Allowed(f.s.rightsOf(q.User), q)
}

// HasRole implements fn.Privileged.
func (f sessionFuncs) HasRole(user, role, how string) bool {
	r := f.s.rightsOf(user)
	return map[string]func(string) bool{"member": r.Member, "usage": r.Has, "set": r.MayBecome, "admin": r.Administers}[how](role)
}

// RowSecurity implements fn.Privileged.
func (f sessionFuncs) RowSecurity(table uint32) bool {
	o, ok := f.s.catalog().Protected(table)
	return ok && f.s.rights().Rows(o, access.Select) != nil
}

// Attribute implements fn.Privileged.
func (f sessionFuncs) Attribute(name string) (string, bool) {
	return f.s.rights().Attribute(strings.ToLower(name))
}

// SessionUser implements fn.Privileged.
func (f sessionFuncs) SessionUser() string { return f.s.acts().sessionUser }

// filtersOf returns the conditions that the token of the login has for a table. One for a name that is no table's makes
// the token useless: the table may have been renamed.
func (s *Session) filtersOf(ctx context.Context, o access.Object) (out []string, err error) {
	for name, cond := range s.rights().Filters() {
		v := rangeVarOf(strings.SplitN(name, ".", 2))
		k, err := s.eng.cfg.Catalog.Find(ctx, []string{"public"}, v.Schemaname, v.Relname)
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
