package auth

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// Account is a local user that may log in.
type Account struct {
	// ID distinguishes accounts that have the same name, as when a user is dropped and created
	// again.
	ID string
	// Verifier is the SCRAM-SHA-256 verifier, or "" for certificate-only users.
	Verifier string
	// Admin marks an administrator.
	Admin bool
}

// Accounts looks up accounts. It must be safe for concurrent use. Results are not cached, so
// changes take effect immediately.
type Accounts interface {
	// Account returns the account of a user; ok is false when there is none.
	Account(user string) (a Account, ok bool)
	// Superuser reports whether a principal is a superuser, either through its account or through
	// one of its roles.
	Superuser(p *Principal) bool
	// MayMonitor reports whether a principal has the MONITOR privilege on the database.
	MayMonitor(p *Principal) bool
	// Disabled reports whether a role of that name exists and may not log in. Such a name is
	// rejected whichever identity provider authenticates it.
	Disabled(name string) bool
}

type loginKey struct{}

// LoginOf returns the request's authenticated login, or nil.
func LoginOf(ctx context.Context) *Login {
	l, _ := ctx.Value(loginKey{}).(*Login)
	return l
}

// PrincipalOf returns the request's authenticated principal, or nil.
func PrincipalOf(ctx context.Context) *Principal {
	if l := LoginOf(ctx); l != nil {
		return l.Principal
	}
	return nil
}

// User returns the request's authenticated user name, or "".
func User(ctx context.Context) string {
	if p := PrincipalOf(ctx); p != nil {
		return p.User
	}
	return ""
}

// IsAdmin reports whether the request was authenticated as an administrator.
func IsAdmin(ctx context.Context) bool {
	l := LoginOf(ctx)
	return l != nil && l.Admin
}

// LoopbackUser is the user of a request that needed no password because it
// came over loopback.
const LoopbackUser = "admin"

// ClusterUser is the user name of a request that authenticated with the cluster secret.
const ClusterUser = "cluster"

// Gate authenticates HTTP and PostgreSQL clients by local or LDAP password, client certificate,
// cluster, application or OIDC token, cluster secret or, in open mode, loopback origin. It is safe for
// concurrent use.
type Gate struct {
	accounts    Accounts
	findKey     func(role, name string) *SigningKey // nil rejects application tokens
	secret      string
	open        func() bool
	now         func() time.Time
	checker     *Checker
	derivations resource.KeyedSlots // limits the concurrent password checks of each user
	throttle    *Throttle
	bound       bindings
	verified    verifiedTokens
	trusts      atomic.Pointer[Providers]

	mu        sync.Mutex // serializes updates of observers
	observers atomic.Pointer[[]func(Attempt) error]
}

// NewGate returns a Gate. While open returns true, requests that satisfy TrustedLoopback need no
// credentials, but any that they send must be valid.
func NewGate(accounts Accounts, secret string, open func() bool) *Gate {
	g := &Gate{accounts: accounts, secret: secret, open: open, now: time.Now, checker: NewChecker(nil), throttle: NewThrottle(nil)}
	g.Trust(Providers{})
	return g
}

// Users is middleware that requires an authenticated user. It rejects tokens that are restricted to
// endpoints.
func (g *Gate) Users(next http.Handler) http.Handler {
	return g.UsersAndEndpointTokens(next, func(*http.Request) string { return "" })
}

// UsersAndEndpointTokens is like Users, but accepts a restricted token for a call of one of its endpoints.
// endpointOf returns the endpoint that a request calls, or "". next must apply the fixed parameters in
// Login.Endpoints.
func (g *Gate) UsersAndEndpointTokens(next http.Handler, endpointOf func(*http.Request) string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r, ok := g.authenticate(w, r, endpointOf(r)); ok {
			next.ServeHTTP(w, r)
		}
	})
}

// Admins is middleware that requires an administrator.
func (g *Gate) Admins(next http.Handler) http.Handler {
	return g.usersWho(IsAdmin, "is not an administrator", next)
}

// Monitors is middleware that requires the MONITOR privilege on the database.
func (g *Gate) Monitors(next http.Handler) http.Handler {
	mayMonitor := func(ctx context.Context) bool { return IsAdmin(ctx) || g.accounts.MayMonitor(PrincipalOf(ctx)) }
	return g.usersWho(mayMonitor, "lacks the MONITOR privilege on the database", next)
}

// usersWho is like Users, but answers 403 with the given reason unless allowed accepts the request's context.
func (g *Gate) usersWho(allowed func(context.Context) bool, reason string, next http.Handler) http.Handler {
	return g.Users(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !allowed(r.Context()) {
			writeError(w, http.StatusForbidden, "permission denied: user "+User(r.Context())+" "+reason)
			return
		}
		next.ServeHTTP(w, r)
	}))
}

// CancelOnRevoke is middleware that cancels a request with cause(why) when its login becomes invalid. It
// must run inside Users.
func (g *Gate) CancelOnRevoke(next http.Handler, cause func(why error) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		l, c := LoginOf(ctx), clientOf(r)
		// Delay watching the login, because most requests finish before it would first be
		// rechecked.
		defer time.AfterFunc(revalidateInterval/2, func() { g.Watch(ctx, c, l, func(why error) { cancel(cause(why)) }) }).Stop()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// authenticate attaches the login to the request, or writes an error response and returns false.
func (g *Gate) authenticate(w http.ResponseWriter, r *http.Request, endpoint string) (*http.Request, bool) {
	l, err := g.identify(r, endpoint)
	if err != nil {
		status := StatusOf(err)
		if status == http.StatusUnauthorized && r.Header.Get("X-Requested-With") == "" { // the console shows its own login form
			w.Header().Set("WWW-Authenticate", `Basic realm="alluvium", charset="UTF-8"`)
		}
		writeError(w, status, err.Error())
		return nil, false
	}
	if !admitConn(w, r, l) {
		writeError(w, http.StatusTooManyRequests, "too many connections for user "+l.Principal.User)
		return nil, false
	}
	storeCapturedUser(r.Context(), l)
	return r.WithContext(context.WithValue(r.Context(), loginKey{}, l)), true
}

// StatusOf returns the HTTP status for a login that has failed.
func StatusOf(err error) int {
	switch {
	case errors.Is(err, ErrTooManyFailures):
		return http.StatusTooManyRequests
	case errors.Is(err, ErrProviderUnavailable), errors.Is(err, ErrUnobserved):
		return http.StatusServiceUnavailable
	case errors.Is(err, ErrOutOfScope):
		return http.StatusForbidden
	case errors.Is(err, ErrNoIssuer):
		return http.StatusNotFound
	}
	return http.StatusUnauthorized
}

func clientOf(r *http.Request) Client {
	return Client{Protocol: "http", Addr: r.RemoteAddr, TLS: r.TLS}
}

// identify authenticates by Authorization header, then certificate, then loopback. A request
// rejected for having no credentials is not reported as an Attempt.
func (g *Gate) identify(r *http.Request, endpoint string) (*Login, error) {
	c := clientOf(r)
	c.endpoint = endpoint
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), bearerPrefix); ok {
		if SecretEqual(token, g.secret) {
			return g.finishAttempt(Attempt{Client: c, Repeated: true}, trusted(ClusterUser, BySecret), nil)
		}
		return g.bearer(r.Context(), c, token)
	}
	if user, password, given := r.BasicAuth(); given {
		return g.password(r.Context(), c, user, password)
	}
	if user, l, err := g.certificate(c); user != "" {
		return g.finishAttempt(Attempt{Client: c, User: user, Method: ByCertificate}, l, err)
	}
	if g.open() && TrustedLoopback(r) {
		return g.finishAttempt(Attempt{Client: c, Repeated: true}, trusted(LoopbackUser, ByLoopback), nil)
	}
	return nil, ErrBadLogin
}

// ForwardHeader returns the Authorization header for proxying r. Credentials that any process can
// verify are unchanged; others are replaced by a signed ticket.
func (g *Gate) ForwardHeader(r *http.Request) string {
	l := LoginOf(r.Context())
	if l == nil || l.Method == ByPassword || l.Method == BySecret || l.Method == ByLoopback {
		return r.Header.Get("Authorization")
	}
	return g.DelegationHeader(l)
}

func writeError(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(map[string]any{"code": status, "error": text}) // an error means that the client is gone
}
