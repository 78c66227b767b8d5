package auth

import (
	"context"
	"strings"
	"sync"
	"time"
)

const (
	// revalidateInterval is the interval between validations of a session's login.
	revalidateInterval = 400 * time.Millisecond
	// ldapLookupInterval is the interval between LDAP lookups of a session's user.
	ldapLookupInterval = time.Minute
)

// validate returns an error if a login is no longer valid.
func (g *Gate) validate(l *Login) error {
	if !l.Until.IsZero() && !g.now().Before(l.Until) {
		return ErrExpired
	}
	verifier, err := g.currentVerifier(l)
	switch {
	case err != nil:
		return err
	case l.verifier != "" && l.verifier != verifier:
		return ErrExpired
	case l.customRoles && !g.accounts.Superuser(l.creator):
		return loginError("the token's creator is no longer an administrator")
	}
	return nil
}

// Recheck returns an error if a login is no longer valid, or was an administrator's and no longer is. Like Watch, it
// accepts all logins by cluster secret or loopback.
func (g *Gate) Recheck(l *Login) error {
	if l.Method == BySecret || l.Method == ByLoopback {
		return nil
	}
	if l.Admin && !g.accounts.Superuser(l.Principal) {
		return loginError("the user is no longer an administrator")
	}
	return g.validate(l)
}

// currentVerifier returns the current SCRAM password verifier of the account that l depends on: its
// user, the creator of its token, or the emergency user. It returns "" if there is no password, and
// an error if the account may no longer log in. For an application token, it returns the key's salt.
func (g *Gate) currentVerifier(l *Login) (verifier string, err error) {
	if l.keyID != "" {
		return g.currentSalt(l)
	}
	if l.Method == ByEmergency && !l.forwarded {
		e, ok := g.emergency()
		if !ok {
			return "", ErrExpired
		}
		return e.Verifier, nil
	}
	p := l.owner()
	if l.creator != nil && p.Trusted && p.User == LoopbackUser && !g.open() {
		// The token was created by a passwordless loopback login, which is no longer allowed.
		return "", errUserDisabled
	}
	if _, name, _ := strings.Cut(p.User, ":"); p.External && g.accounts.Disabled(name) {
		return "", errUserDisabled
	}
	if p.Trusted || p.External {
		return "", nil
	}
	account, known := g.accounts.Account(p.User)
	if !known || p.AccountID != "" && p.AccountID != account.ID {
		return "", errUserDisabled
	}
	return account.Verifier, nil
}

// Watch calls end once, within half a second of the user being dropped or disabled or the
// credentials expiring. LDAP entries are rechecked only every ldapLookupInterval, and logins by cluster
// secret or loopback are not watched. A password change does not end password logins. Watch uses
// timers rather than a goroutine, and stops with ctx.
func (g *Gate) Watch(ctx context.Context, c Client, l *Login, end func(error)) {
	if l.Method == BySecret || l.Method == ByLoopback {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	w := &watch{ctx: ctx, cancel: cancel, end: func(err error) {
		_ = g.notify(Attempt{Client: c, User: l.Principal.User, Method: l.Method, Ended: true, Err: err}) // the session ends regardless
		end(err)
	}}
	w.every(revalidateInterval, func() error { return g.validate(l) })
	if l.Method == ByLDAP && g.providers().Directory != nil {
		w.every(ldapLookupInterval, func() error { return g.recheckDirectory(ctx, l.Principal) })
	}
}

type watch struct {
	ctx    context.Context
	cancel func()
	once   sync.Once
	end    func(error)
}

// every runs check at interval d until it fails or the watch is canceled.
func (w *watch) every(d time.Duration, check func() error) {
	time.AfterFunc(d, func() {
		if w.ctx.Err() != nil {
			return
		}
		if err := check(); err == nil {
			w.every(d, check)
		} else if w.ctx.Err() == nil {
			w.cancel()
			w.once.Do(func() { w.end(err) })
		}
	})
}
