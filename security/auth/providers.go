package auth

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"sync"
	"time"
)

// Providers configures authentication methods other than local passwords. The zero value has none.
//
// Provider user names have a prefix, as in oidc:ann, so they cannot collide with local users.
type Providers struct {
	Issuer    Issuer
	Directory Directory
	// ClientCAs returns the CAs that are trusted to issue user certificates; nil means none.
	ClientCAs func() *x509.CertPool
	// SessionTime is the browser session lifetime for external users.
	SessionTime time.Duration
	// EmergencyFile is the path of WriteEmergency's file; "" disables emergency access.
	EmergencyFile string
}

// Issuer is an OpenID Connect provider. It is safe for concurrent use. Its errors come from Rejectf
// or wrap ErrProviderUnavailable.
type Issuer interface {
	// Verify returns a token's principal and expiry.
	Verify(ctx context.Context, token string) (*Principal, time.Time, error)
	// Begin returns the authorization URL.
	Begin(ctx context.Context, f Flow) (string, error)
	// Finish exchanges an authorization code for a principal.
	Finish(ctx context.Context, f Flow, code string) (*Principal, error)
}

// Flow holds the parameters of one authorization code flow, shared by Begin and Finish.
type Flow struct {
	// Callback is the URL to which the provider redirects the browser.
	Callback string
	// State, Nonce and the PKCE Verifier bind the response, token and code to the browser.
	State, Nonce, Verifier string
}

// Directory is an LDAP server. It is safe for concurrent use. Its errors are ErrBadLogin, come from
// Rejectf or wrap ErrProviderUnavailable.
type Directory interface {
	// Bind checks a password.
	Bind(ctx context.Context, user, password string) (*Principal, error)
	// Lookup refreshes a principal that Bind returned.
	Lookup(ctx context.Context, p *Principal) (*Principal, error)
}

// Trust replaces the providers.
func (g *Gate) Trust(p Providers) { g.trusts.Store(&p) }

func (g *Gate) providers() *Providers { return g.trusts.Load() }

// certificate returns the user named by a trusted client certificate, or "". An expired certificate
// yields both a name and an error.
func (g *Gate) certificate(c Client) (user string, l *Login, err error) {
	cas := g.providers().ClientCAs
	if cas == nil || c.TLS == nil || len(c.TLS.PeerCertificates) == 0 {
		return "", nil, nil
	}
	leaf := c.TLS.PeerCertificates[0]
	o := x509.VerifyOptions{
		Roots: cas(), Intermediates: Intermediates(c.TLS.PeerCertificates), CurrentTime: g.now(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if o.CurrentTime.After(leaf.NotAfter) {
		// The certificate has expired. Verify it as of its last valid instant to find out whether a
		// trusted CA issued it. If so, the client gets the expiry error; otherwise the certificate
		// is ignored.
		o.CurrentTime = leaf.NotAfter
		err = Rejectf("the client certificate of %q expired on %s: get a new one (alluvium certs user)",
			leaf.Subject.CommonName, leaf.NotAfter.UTC().Format(time.DateOnly))
	}
	if _, bad := leaf.Verify(o); bad != nil {
		return "", nil, nil
	}
	user = leaf.Subject.CommonName
	return user, &Login{Principal: &Principal{User: user}, Method: ByCertificate, Until: leaf.NotAfter}, err
}

// directory verifies a password with LDAP. A success is cached for CacheTime. An expired cache
// entry is never used, even if the LDAP server is down. Like password, it does not use the cache for a
// throttled client.
func (g *Gate) directory(ctx context.Context, c Client, user, password string) (*Login, error) {
	a := Attempt{Client: c, User: user, Method: ByLDAP}
	key := g.checker.hash(MockVerifier(g.secret, user), password)
	l := &Login{Principal: g.bound.get(key, g.now()), Method: ByLDAP}
	if a.Repeated = l.Principal != nil && !g.throttle.Delays(user, c.Addr); a.Repeated {
		return g.finishAttempt(a, l, nil)
	}
	err := g.throttled(ctx, c, user, func() (err error) {
		if l.Principal, err = g.providers().Directory.Bind(ctx, user, password); err == nil {
			g.bound.put(key, l.Principal, g.now().Add(CacheTime))
		}
		return err
	})
	return g.finishAttempt(a, l, err)
}

// bindings caches successful LDAP logins (binds). The cache key is a keyed hash of the user name
// and password.
type bindings struct {
	mu    sync.Mutex
	known map[[sha256.Size]byte]binding
}

type binding struct {
	principal *Principal
	until     time.Time
}

func (b *bindings) get(key [sha256.Size]byte, now time.Time) *Principal {
	b.mu.Lock()
	defer b.mu.Unlock()
	if x := b.known[key]; now.Before(x.until) {
		return x.principal
	}
	return nil
}

func (b *bindings) put(key [sha256.Size]byte, p *Principal, until time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.known == nil || len(b.known) >= maxCached {
		b.known = map[[sha256.Size]byte]binding{}
	}
	b.known[key] = binding{p, until}
}

// recheckDirectory returns an error if the user's LDAP entry changed since login. An outage does
// not end sessions.
func (g *Gate) recheckDirectory(ctx context.Context, p *Principal) error {
	now, err := g.providers().Directory.Lookup(ctx, p)
	switch {
	case errors.Is(err, ErrProviderUnavailable):
		return nil
	case err != nil:
		return errUserDisabled
	case !now.Equal(p):
		return loginError("the user's groups or attributes have changed: log in again")
	}
	return nil
}
