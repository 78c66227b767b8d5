package auth

import (
	"crypto/rand"
	"net/http"
	"regexp"
	"strings"
)

// CallbackPath is the path to which the OIDC provider redirects the browser after a login.
const CallbackPath = "/v1/login/oidc/callback"

const (
	// flowCookie holds a Flow's random seed and the return page, so any controller can finish a
	// login that another started.
	flowCookie  = "alluvium_login"
	flowSeconds = 600
)

// ErrNoIssuer is returned for a browser login if no OIDC provider is configured.
const ErrNoIssuer = loginError("no OpenID Connect provider is configured: see --identity-file")

// allowedRedirect matches allowed post-login redirects. It excludes dot segments and backslashes to prevent
// open redirects.
var allowedRedirect = regexp.MustCompile(`^/ui/[\w/%-]*(\?[^\\\x00-\x20]*)?$`)

// HasIssuer reports whether an OIDC provider is configured for browser logins.
func (g *Gate) HasIssuer() bool { return g.providers().Issuer != nil }

func (g *Gate) flow(r *http.Request, seed string) Flow {
	part := func(what string) string { return b64.EncodeToString(mac([]byte(g.secret), "login "+what+" of "+seed)) }
	scheme := "http://"
	if overTLS(r) {
		scheme = "https://"
	}
	return Flow{Callback: scheme + r.Host + CallbackPath, State: part("state"), Nonce: part("nonce"), Verifier: part("verifier")}
}

// setFlow sets the cookie that holds the state of an OIDC login. It uses SameSite=Lax because the
// browser returns from the provider's site.
func setFlow(w http.ResponseWriter, r *http.Request, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: flowCookie, Value: value, Path: CallbackPath, MaxAge: seconds,
		HttpOnly: true, Secure: overTLS(r), SameSite: http.SameSiteLaxMode})
}

// RedirectToIssuer redirects a browser to the OIDC provider. The "next" parameter names the return
// page. On error it writes no response.
func (g *Gate) RedirectToIssuer(w http.ResponseWriter, r *http.Request) error {
	if !g.HasIssuer() {
		return ErrNoIssuer
	}
	seed, next := rand.Text(), r.URL.Query().Get("next")
	to, err := g.providers().Issuer.Begin(r.Context(), g.flow(r, seed))
	if err != nil {
		return err
	}
	if len(next) > maxCookieBytes/2 {
		next = ""
	}
	setFlow(w, r, seed+"."+b64.EncodeToString([]byte(next)), flowSeconds)
	http.Redirect(w, r, to, http.StatusFound)
	return nil
}

// HandleOIDCCallback handles the OIDC callback: it sets the session cookie and redirects. On error the
// caller writes the response.
func (g *Gate) HandleOIDCCallback(w http.ResponseWriter, r *http.Request) error {
	if !g.HasIssuer() {
		return ErrNoIssuer
	}
	var seed, next64 string
	if c, err := r.Cookie(flowCookie); err == nil {
		seed, next64, _ = strings.Cut(c.Value, ".")
	}
	setFlow(w, r, "", -1)
	p, err := g.finish(r, seed)
	l, err := g.finishAttempt(Attempt{Client: clientOf(r), Method: ByOIDC}, &Login{Principal: p, Method: ByOIDC}, err)
	if err != nil {
		return err
	}
	if err := g.startSession(w, r, *l); err != nil {
		return err
	}
	next, _ := b64.DecodeString(next64) // on error, the check below falls back to /ui/
	if !allowedRedirect.Match(next) {
		next = []byte("/ui/")
	}
	http.Redirect(w, r, string(next), http.StatusFound)
	return nil
}

func (g *Gate) finish(r *http.Request, seed string) (*Principal, error) {
	f, q := g.flow(r, seed), r.URL.Query()
	switch {
	case seed == "" || !SecretEqual(q.Get("state"), f.State):
		return nil, loginError("the login has expired or was started in another browser: log in again")
	case q.Has("error"):
		return nil, Rejectf("the identity provider denied the login: %.80q", q.Get("error"))
	}
	return g.providers().Issuer.Finish(r.Context(), f, q.Get("code"))
}
