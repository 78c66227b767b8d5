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
)

// Account is somebody who may log in.
type Account struct {
	// ID distinguishes the account from earlier and later accounts of the same name.
	ID string
	// Verifier is the SCRAM-SHA-256 verifier of the password, "" for who comes by a certificate alone.
	Verifier string
	// Admin may change things; others may only query and look.
	Admin bool
}

// Accounts finds accounts. It is safe for concurrent use. What it answers
// counts at once: nothing of an account is remembered beyond a call.
type Accounts interface {
	// Account returns the account of a user; ok is false when there is none.
	Account(user string) (a Account, ok bool)
	// Superuser reports whether a principal may do everything, which a role can allow even if the
	// account does not.
	Superuser(p *Principal) bool
	// Disabled reports whether a role of that name exists and may not log in. Such a name is
	// rejected whichever identity provider authenticates it.
	Disabled(name string) bool
}

type loginKey struct{}

// LoginOf returns the login that a Gate found for the request, nil for none.
func LoginOf(ctx context.Context) *Login {
	l, _ := ctx.Value(loginKey{}).(*Login)
	return l
}

// PrincipalOf returns who a Gate found the request to come from, nil for nobody.
func PrincipalOf(ctx context.Context) *Principal {
	if l := LoginOf(ctx); l != nil {
		return l.Principal
	}
	return nil
}

// User returns the user that a Gate found for the request, "" for none.
func User(ctx context.Context) string {
	if p := PrincipalOf(ctx); p != nil {
		return p.User
	}
	return ""
}

// IsAdmin tells whether a Gate found the request to come from an administrator.
func IsAdmin(ctx context.Context) bool {
	l := LoginOf(ctx)
	return l != nil && l.Admin
}

// LoopbackUser is the user of a request that needed no password because it
// came over loopback.
const LoopbackUser = "admin"

// clusterUser is the user of a request that proved the cluster secret.
const clusterUser = "cluster"

// Gate lets people in, over HTTP and the PostgreSQL wire: by the password of an account or of a
// directory, a client certificate, a token of this cluster or of a provider, the cluster secret,
// or, while it is open, because they come from this host. It is safe for concurrent use.
type Gate struct {
	accounts Accounts
	secret   string
	open     func() bool
	now      func() time.Time
	checker  *Checker
	pace     *Pace
	bound    bindings
	trusts   atomic.Pointer[Providers]

	mu        sync.Mutex // held by who replaces observers
	observers atomic.Pointer[[]func(Attempt) error]
}

// NewGate returns a gate. While open says so a request that comes over
// loopback, is addressed to loopback by name, and was sent by no foreign web
// page needs no credentials; if it brings some they must be right all the same.
func NewGate(accounts Accounts, secret string, open func() bool) *Gate {
	g := &Gate{accounts: accounts, secret: secret, open: open, now: time.Now, checker: NewChecker(nil), pace: NewPace(nil)}
	g.Trust(Providers{})
	return g
}

// Users lets every user in.
func (g *Gate) Users(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r, ok := g.enter(w, r); ok {
			next.ServeHTTP(w, r)
		}
	})
}

// Admins lets administrators in.
func (g *Gate) Admins(next http.Handler) http.Handler {
	return g.Users(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !IsAdmin(r.Context()) {
			refuse(w, http.StatusForbidden, "permission denied: user "+User(r.Context())+" is not an administrator")
			return
		}
		next.ServeHTTP(w, r)
	}))
}

// Watched ends the context of a request when its login no longer stands, with what cause makes of the
// reason. It belongs behind Users.
func (g *Gate) Watched(next http.Handler, cause func(why error) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		l, c := LoginOf(ctx), clientOf(r)
		// Most requests are over long before there is anything to look at.
		defer time.AfterFunc(watchTime/2, func() { g.Watch(ctx, c, l, func(why error) { cancel(cause(why)) }) }).Stop()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// enter finds out who sent a request, and answers those whom it does not let in.
func (g *Gate) enter(w http.ResponseWriter, r *http.Request) (*http.Request, bool) {
	l, err := g.identify(r)
	if err != nil {
		status := StatusOf(err)
		if status == http.StatusUnauthorized && r.Header.Get("X-Requested-With") == "" { // a web page asks for the password itself
			w.Header().Set("WWW-Authenticate", `Basic realm="alluvium", charset="UTF-8"`)
		}
		refuse(w, status, err.Error())
		return nil, false
	}
	welcome(w, r)
	announce(r.Context(), l)
	return r.WithContext(context.WithValue(r.Context(), loginKey{}, l)), true
}

// StatusOf returns the HTTP status for a login that has failed.
func StatusOf(err error) int {
	switch {
	case errors.Is(err, ErrTooManyFailures):
		return http.StatusTooManyRequests
	case errors.Is(err, ErrProviderAway), errors.Is(err, ErrUnobserved):
		return http.StatusServiceUnavailable
	case errors.Is(err, ErrNoIssuer):
		return http.StatusNotFound
	}
	return http.StatusUnauthorized
}

func clientOf(r *http.Request) Client {
	return Client{Protocol: "http", Addr: r.RemoteAddr, TLS: r.TLS}
}

// identify goes by the header, and by the certificate where there is none. A request without any
// credentials is no attempt.
func (g *Gate) identify(r *http.Request) (*Login, error) {
	c := clientOf(r)
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), bearerPrefix); ok {
		if SecretEqual(token, g.secret) {
			return g.conclude(Attempt{Client: c, Again: true}, trusted(clusterUser, BySecret), nil)
		}
		return g.bearer(r.Context(), c, token)
	}
	if user, password, given := r.BasicAuth(); given {
		return g.password(r.Context(), c, user, password)
	}
	if user, l, err := g.certificate(c); user != "" {
		return g.conclude(Attempt{Client: c, User: user, Method: ByCertificate}, l, err)
	}
	if g.open() && TrustedLoopback(r) {
		return g.conclude(Attempt{Client: c, Again: true}, trusted(LoopbackUser, ByLoopback), nil)
	}
	return nil, ErrBadLogin
}

// Onward returns the Authorization header with which a request is passed on to another process.
// What every process can check by itself goes as it came; for the rest this one vouches.
func (g *Gate) Onward(r *http.Request) string {
	l := LoginOf(r.Context())
	if l == nil || l.Method == ByPassword || l.Method == BySecret || l.Method == ByLoopback {
		return r.Header.Get("Authorization")
	}
	return g.Vouch(l)
}

func refuse(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(map[string]any{"code": status, "error": text}) // an error means that the client is gone
}
