package auth

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"
)

// Method is an authentication method.
type Method string

// Authentication methods.
const (
	ByPassword    Method = "password"
	ByCertificate Method = "certificate"
	ByOIDC        Method = "oidc"
	ByLDAP        Method = "ldap"
	ByToken       Method = "token"
	ByEmergency   Method = "emergency"
	BySecret      Method = "cluster secret"
	ByLoopback    Method = "loopback"
)

// Login is the immutable result of successful authentication.
type Login struct {
	Principal *Principal
	// Admin is true if the user was an administrator at login.
	Admin  bool
	Method Method
	// Until is when the credentials expire; zero means never.
	Until time.Time
	// Endpoints restricts a token. A Gate accepts such a login only in UsersAndEndpointTokens.
	Endpoints EndpointScope

	// creator is the principal that created the token. customRoles is true if the token has its own
	// roles or attributes.
	creator     *Principal
	customRoles bool
	// verifier, if set, is the SCRAM verifier at the time of the login. The login becomes invalid
	// when the stored verifier differs, that is, after a password change.
	verifier string
	// keyID is the ID of the key that signed an application token. For such a token, verifier holds the
	// key's salt, so the login becomes invalid if the key is replaced.
	keyID string
	// dashboard restricts an application token. A Gate accepts such a login only in Linked.
	dashboard string
	// forwarded is true if another cluster process verified the credentials.
	forwarded bool
}

// owner returns the principal whose account the login depends on: the creator of its token, or
// else its user.
func (l *Login) owner() *Principal { return cmp.Or(l.creator, l.Principal) }

// Client is the other end of a connection.
type Client struct {
	// Protocol is "http" or "postgres".
	Protocol string
	// Addr is host:port.
	Addr string
	// TLS is nil for a connection in plain text.
	TLS *tls.ConnectionState

	// endpoint is the endpoint that the client calls, or "" for any other request or protocol.
	endpoint string
}

// Attempt describes a login attempt, or the end of a session whose login became invalid.
type Attempt struct {
	Client
	// User is the authenticated or attempted name, which is untrusted. It is "" if invalid
	// credentials name no user.
	User   string
	Method Method
	// Repeated is true if the attempt is not a fresh login but reuses credentials that HTTP clients
	// send with every request: a recently verified password, a cookie or the cluster secret.
	Repeated bool
	// Ended is true if the event is not a login attempt but the termination of an open session. Err
	// gives the reason.
	Ended bool
	// Err is the reason for rejection, or nil. It contains no secrets.
	Err error
}

type loginError string

// Error implements error.
func (e loginError) Error() string { return string(e) }

// Errors that reject or end a login.
const (
	// ErrBadLogin does not reveal whether the user name or the password was wrong.
	ErrBadLogin = loginError("user name or password is missing or wrong")
	// ErrProviderUnavailable is wrapped when an identity provider does not respond.
	ErrProviderUnavailable = loginError("the identity provider is unavailable")
	// ErrUnobserved rejects a login because a callback registered with Gate.Observe, such as the
	// audit log, has failed.
	ErrUnobserved = loginError("could not record the login in the audit log")
	// ErrExpired means that the credentials expired or were revoked.
	ErrExpired = loginError("the session or token has expired or was revoked: log in again, or get a new token")

	errUserDisabled = loginError("the user was dropped or is no longer allowed to log in")
	errNeedsTLS     = loginError("token and LDAP authentication require TLS: connect with sslmode=verify-full")
)

// TokenUser is the user name with which a PostgreSQL client sends a token as its password. No
// role can have this name.
const TokenUser = "token"

// Observe registers f to be called synchronously for every Attempt. An error from f rejects the
// login.
func (g *Gate) Observe(f func(Attempt) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []func(Attempt) error
	if old := g.observers.Load(); old != nil {
		all = append(all, *old...)
	}
	all = append(all, f)
	g.observers.Store(&all)
}

// finishAttempt is the last step of every authentication method. l and err are the result of
// checking the credentials. It validates l and reports the attempt to the callbacks registered with
// Observe.
func (g *Gate) finishAttempt(a Attempt, l *Login, err error) (*Login, error) {
	if err == nil {
		a.User, a.Method = l.Principal.User, l.Method
		if p := l.Principal; !p.Trusted && !p.External && p.AccountID == "" {
			account, _ := g.accounts.Account(p.User) // if the user is unknown, g.validate fails below
			p.AccountID = account.ID
		}
		err = g.validate(l)
	}
	if err == nil && !l.Endpoints.allows(a.endpoint) {
		err = ErrOutOfScope
	}
	a.Err = err
	if err = cmp.Or(err, g.notify(a)); err != nil {
		return nil, err
	}
	l.Admin = g.accounts.Superuser(l.Principal) && len(l.Principal.Filters) == 0
	return l, nil
}

func (g *Gate) notify(a Attempt) error {
	if all := g.observers.Load(); all != nil {
		for _, f := range *all {
			if err := f(a); err != nil {
				return fmt.Errorf("%w: %w", ErrUnobserved, err)
			}
		}
	}
	return nil
}

// trusted returns a superuser login that has no account.
func trusted(user string, m Method) *Login {
	return &Login{Principal: &Principal{User: user, Trusted: true}, Method: m}
}

// lookupVerifier returns a user's verifier and the login that a correct password yields. For an
// unknown user it returns a mock verifier and nil.
func (g *Gate) lookupVerifier(user string) (verifier string, l *Login) {
	if user == EmergencyUser {
		if e, ok := g.emergency(); ok {
			l = trusted(user, ByEmergency)
			l.Until, l.verifier = e.Until, e.Verifier
			return e.Verifier, l
		}
	}
	if account, known := g.accounts.Account(user); known && account.Verifier != "" {
		return account.Verifier, &Login{Principal: &Principal{User: user, AccountID: account.ID}, Method: ByPassword}
	}
	return MockVerifier(g.secret, user), nil
}

// password verifies a plaintext password, using the cache. Unknown users take as long as known
// ones, to prevent enumeration. A throttled client gets no quick answer from the cache, because the
// absence of one would tell it that a guess is wrong.
func (g *Gate) password(ctx context.Context, c Client, user, password string) (*Login, error) {
	verifier, l := g.lookupVerifier(user)
	if l == nil && g.providers().Directory != nil {
		return g.directory(ctx, c, user, password)
	}
	a := attemptOf(c, user, l)
	if l != nil && !g.throttle.Delays(user, c.Addr) && g.checker.Cached(verifier, password) {
		a.Repeated = true
		return g.finishAttempt(a, l, nil)
	}
	return g.finishAttempt(a, l, g.throttled(ctx, c, user, func() error {
		// Key derivations take turns by user. The throttle above slows only wrong passwords, but a user can
		// choose an expensive verifier and send many spellings of the correct password that miss the cache.
		release, err := g.derivations.Acquire(ctx, user, 1)
		if err != nil {
			return err
		}
		defer release()
		return wrongUnless(g.checker.Check(verifier, password) && l != nil)
	}))
}

func attemptOf(c Client, user string, l *Login) Attempt {
	if l == nil {
		return Attempt{Client: c, User: user, Method: ByPassword}
	}
	return Attempt{Client: c, User: user, Method: l.Method}
}

func wrongUnless(right bool) error {
	if right {
		return nil
	}
	return ErrBadLogin
}

// throttled runs check subject to the login throttle.
func (g *Gate) throttled(ctx context.Context, c Client, user string, check func() error) error {
	done, err := g.throttle.Wait(ctx, user, c.Addr)
	if err != nil {
		return err
	}
	err = check()
	done(err == nil)
	return err
}

// bearer checks a token of any kind.
func (g *Gate) bearer(ctx context.Context, c Client, token string) (*Login, error) {
	a := Attempt{Client: c, Method: ByToken}
	l, err := g.resume(token)
	if errors.Is(err, errForeignToken) {
		if l, err = g.applicationLogin(token); err == nil && l.dashboard != "" {
			err = errOnlyDashboard
		}
	}
	switch issuer := g.providers().Issuer; {
	case err == nil:
		a.Repeated = l.Method != ByToken || l.forwarded
	case errors.Is(err, errForeignToken) && issuer != nil:
		a.Method = ByOIDC
		l = &Login{Method: ByOIDC}
		l.Principal, l.Until, err = issuer.Verify(ctx, token)
	case errors.Is(err, errForeignToken):
		err = ErrBadLogin
	}
	return g.finishAttempt(a, l, err)
}

// Dialogue is the protocol-specific part of a login. An error aborts the login without counting as
// an attempt, because clients disconnect to prompt for a password.
type Dialogue interface {
	// Prove runs a SCRAM exchange and reports whether the client knows the password. It must not
	// send the outcome to the client, because the login can still be rejected.
	Prove(verifier string) (right bool, err error)
	// Password requests a plaintext password.
	Password() (string, error)
}

// Handshake authenticates a client whose protocol sends the user name first. local is true for
// clients on this machine. Without LDAP, unknown and known users see the same exchange.
func (g *Gate) Handshake(ctx context.Context, c Client, local bool, user string, d Dialogue) (*Login, error) {
	if local && g.open() {
		return g.finishAttempt(Attempt{Client: c}, trusted(user, ByLoopback), nil)
	}
	if name, l, err := g.certificate(c); name != "" && name == user {
		return g.finishAttempt(Attempt{Client: c, User: user, Method: ByCertificate}, l, err)
	}
	verifier, l := g.lookupVerifier(user)
	if l == nil && (user == TokenUser || g.providers().Directory != nil) {
		return g.plaintextLogin(ctx, c, user, d)
	}
	right, err := d.Prove(verifier)
	if err != nil {
		return nil, err
	}
	return g.finishAttempt(attemptOf(c, user, l), l, g.throttled(ctx, c, user, func() error { return wrongUnless(right && l != nil) }))
}

// plaintextLogin requests a token or LDAP password. It requires TLS.
func (g *Gate) plaintextLogin(ctx context.Context, c Client, user string, d Dialogue) (*Login, error) {
	a := Attempt{Client: c, User: user, Method: ByLDAP}
	if user == TokenUser {
		a.Method = ByToken
	}
	if c.TLS == nil {
		return g.finishAttempt(a, nil, errNeedsTLS)
	}
	password, err := d.Password()
	switch {
	case err != nil:
		return nil, err
	case user == TokenUser:
		return g.bearer(ctx, c, password)
	}
	return g.directory(ctx, c, user, password)
}

// IsRejection reports whether err is a login rejection that may be shown to the client.
func IsRejection(err error) bool {
	var e loginError
	return errors.As(err, &e)
}

// Rejectf returns a login rejection with a message for the client.
func Rejectf(format string, args ...any) error { return loginError(fmt.Sprintf(format, args...)) }
