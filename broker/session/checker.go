package session

import (
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/auth"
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
	explaining ExplainMode // whether the plan that is being built will be shown

	settings   *Values
	shared     Reader
	catalog    func() Reader
	cached     atomic.Pointer[Identity] // cache; expressions read it from other goroutines
	authorRole string                   // see limitToOwner
}

// newChecker returns a Checker. shared is the committed catalog, and local returns the session's view,
// which includes its uncommitted DDL.
func newChecker(login Login, values *Values, shared Reader, local func() Reader) *Checker {
	return &Checker{Login: login, settings: values, shared: shared, catalog: local}
}
