package auth

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"
)

// Method is a way of logging in.
type Method string

// The ways of logging in.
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

// Login is the outcome of a successful attempt. It is not changed once it is made.
type Login struct {
	Principal *Principal
	// Admin tells that the user could change everything at the time of the login.
	Admin  bool
	Method Method
	// Until is when the credentials end; zero is never.
	Until time.Time

	// maker is who made the token, and chosen tells that its roles or attributes are not the
	// maker's own.
	maker  *Principal
	chosen bool
	// verifier is the password that the login ends with, "" for none.
	verifier string
	// passed tells that another process of the cluster has checked the credentials.
	passed bool
}

// owner returns the principal whose account the login depends on: the creator of its token, or
// else its user.
func (l *Login) owner() *Principal { return cmp.Or(l.maker, l.Principal) }

// Client is the other end of a connection.
type Client struct {
	// Protocol is "http" or "postgres".
	Protocol string
	// Addr is host:port.
	Addr string
	// TLS is nil for a connection in plain text.
	TLS *tls.ConnectionState
}

// Attempt is an attempt to log in, or the end of a session whose login no longer stands.
type Attempt struct {
	Client
	// User is who has logged in, or the name that was tried: strangers choose it. It is ""
	// where credentials that are not good name nobody.
	User   string
	Method Method
	// Again tells of credentials that HTTP sends with every request, and that were not checked
	// for the first time: a password that was right a moment ago, a cookie, the cluster secret.
	Again bool
	// Ended tells that Err has ended an open session.
	Ended bool
	// Err is why it was refused, nil if it was not. It quotes no secret.
	Err error
}

type loginError string

// Error implements error.
func (e loginError) Error() string { return string(e) }

// Why logins are refused, or end.
const (
	// ErrBadLogin says no more than that credentials are wrong.
	ErrBadLogin = loginError("user name or password is missing or wrong")
	// ErrProviderAway is wrapped where a provider would have to be asked, and does not answer.
	ErrProviderAway = loginError("the identity provider is unavailable")
	// ErrUnobserved wraps the error of an observer.
	ErrUnobserved = loginError("could not record the login in the audit log")
	// ErrExpired is the end of credentials that were good.
	ErrExpired = loginError("the session or token has expired or was revoked: log in again, or get a new token")

	errBarred   = loginError("the user was dropped or is no longer allowed to log in")
	errNeedsTLS = loginError("token and LDAP authentication require TLS: connect with sslmode=verify-full")
)

// TokenUser is the name by which a client of the PostgreSQL wire says that its password is a
// token. A user of that name goes first.
const TokenUser = "token"

// Observe adds a function that is told of every attempt, of any protocol and method. It is
// called on the way of the request, which waits for it. Its error keeps the user out.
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

// conclude is the place that every attempt passes. A login is let in only if it stands now.
func (g *Gate) conclude(a Attempt, l *Login, err error) (*Login, error) {
	if err == nil {
		a.User, a.Method = l.Principal.User, l.Method
		if p := l.Principal; !p.Trusted && !p.External && p.AccountID == "" {
			account, _ := g.accounts.Account(p.User) // stands rejects an unknown user
			p.AccountID = account.ID
		}
		err = g.stands(l)
	}
	a.Err = err
	if err = cmp.Or(err, g.tell(a)); err != nil {
		return nil, err
	}
	l.Admin = g.accounts.Superuser(l.Principal) && len(l.Principal.Filters) == 0
	return l, nil
}

func (g *Gate) tell(a Attempt) error {
	if all := g.observers.Load(); all != nil {
		for _, f := range *all {
			if err := f(a); err != nil {
				return fmt.Errorf("%w: %w", ErrUnobserved, err)
			}
		}
	}
	return nil
}

// trusted is the login of somebody who is no user of the state, and may do everything.
func trusted(user string, m Method) *Login {
	return &Login{Principal: &Principal{User: user, Trusted: true}, Method: m}
}

// claim is what a name may be proven with: a verifier, and the login that its password gives.
// Without a login the verifier is that of nobody.
func (g *Gate) claim(user string) (verifier string, l *Login) {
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

// password checks a password that came in clear. Those that were right a moment ago pass at
// once; an unknown user costs what a known one does.
func (g *Gate) password(ctx context.Context, c Client, user, password string) (*Login, error) {
	verifier, l := g.claim(user)
	if l == nil && g.providers().Directory != nil {
		return g.directory(ctx, c, user, password)
	}
	a := attemptOf(c, user, l)
	if l != nil && g.checker.Remembers(verifier, password) {
		a.Again = true
		return g.conclude(a, l, nil)
	}
	return g.conclude(a, l, g.paced(ctx, c, user, func() error {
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

// paced makes a check when it is the turn of the user and address.
func (g *Gate) paced(ctx context.Context, c Client, user string, check func() error) error {
	done, err := g.pace.Wait(ctx, user, c.Addr)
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
	switch issuer := g.providers().Issuer; {
	case err == nil:
		a.Again = l.Method != ByToken || l.passed
	case errors.Is(err, errForeignToken) && issuer != nil:
		a.Method = ByOIDC
		l = &Login{Method: ByOIDC}
		l.Principal, l.Until, err = issuer.Verify(ctx, token)
	case errors.Is(err, errForeignToken):
		err = ErrBadLogin
	}
	return g.conclude(a, l, err)
}

// A Dialogue asks a client for what a protocol lets it ask. An error of a method ends the
// login, and is no attempt: clients hang up in order to ask a person for the password.
type Dialogue interface {
	// Prove has the client prove the password of a verifier by SCRAM. It does not tell the
	// client whether it was right.
	Prove(verifier string) (right bool, err error)
	// Password asks for a password in clear.
	Password() (string, error)
}

// Converse logs in the client of a protocol that names the user first. local tells that the
// client is on this machine. Unless there is a directory, an unknown user goes through the same
// exchange as a known one.
func (g *Gate) Converse(ctx context.Context, c Client, local bool, user string, d Dialogue) (*Login, error) {
	if local && g.open() {
		return g.conclude(Attempt{Client: c}, trusted(user, ByLoopback), nil)
	}
	if name, l, err := g.certificate(c); name != "" && name == user {
		return g.conclude(Attempt{Client: c, User: user, Method: ByCertificate}, l, err)
	}
	verifier, l := g.claim(user)
	if l == nil && (user == TokenUser || g.providers().Directory != nil) {
		return g.inClear(ctx, c, user, d)
	}
	right, err := d.Prove(verifier)
	if err != nil {
		return nil, err
	}
	return g.conclude(attemptOf(c, user, l), l, g.paced(ctx, c, user, func() error { return wrongUnless(right && l != nil) }))
}

// inClear asks for a token, or for a password of the directory.
func (g *Gate) inClear(ctx context.Context, c Client, user string, d Dialogue) (*Login, error) {
	a := Attempt{Client: c, User: user, Method: ByLDAP}
	if user == TokenUser {
		a.Method = ByToken
	}
	if c.TLS == nil {
		return g.conclude(a, nil, errNeedsTLS)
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

// Refused tells that an error is the refusal of a login, whose text is for the client.
func Refused(err error) bool {
	var e loginError
	return errors.As(err, &e)
}

// Refusal returns an error that refuses a login with a text for the client.
func Refusal(format string, args ...any) error { return loginError(fmt.Sprintf(format, args...)) }
