package auth

import (
	"crypto/hmac"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// SessionCookie is the name of the cookie that keeps a browser logged in.
const SessionCookie = "alluvium_session"

// sessionTime is the browser session lifetime for local users.
const sessionTime = 12 * time.Hour

// sessionPrefix is the prefix of session tokens.
const sessionPrefix = "session."

// Session returns a session token for a local user, or "" if the user is unknown.
func (g *Gate) Session(user string, until time.Time) string {
	account, known := g.accounts.Account(user)
	if !known {
		return ""
	}
	claim := sessionPrefix + b64.EncodeToString([]byte(user)) + "." + strconv.FormatInt(until.Unix(), 36)
	return claim + "." + b64.EncodeToString(g.sign(account, claim))
}

// sign computes the HMAC of claim with a key derived from the cluster secret and the verifier.
func (g *Gate) sign(account Account, claim string) []byte {
	return mac(mac([]byte(g.secret), "session key of "+account.Verifier), claim)
}

// resume verifies a token issued by this cluster and returns its login.
func (g *Gate) resume(token string) (*Login, error) {
	if strings.HasPrefix(token, ticketPrefix) {
		l, use, err := g.redeem(token)
		if err == nil && use != useLogin && use != useForwarded {
			return nil, loginError("the token is valid only for the dashboard that it was issued for")
		}
		return l, err
	}
	parts := strings.Split(token, ".")
	if len(parts) != 4 || parts[0]+"." != sessionPrefix {
		return nil, errForeignToken
	}
	user, err1 := b64.DecodeString(parts[1])
	until, err2 := strconv.ParseInt(parts[2], 36, 64)
	proof, err3 := b64.DecodeString(parts[3])
	if err1 != nil || err2 != nil || err3 != nil {
		return nil, ErrBadLogin
	}
	account, known := g.accounts.Account(string(user))
	if !known || !hmac.Equal(proof, g.sign(account, strings.Join(parts[:3], "."))) {
		return nil, ErrExpired
	}
	return &Login{Principal: &Principal{User: string(user)}, Method: ByPassword, Until: time.Unix(until, 0)}, nil
}

// Cookies is middleware that turns a valid session cookie into a bearer token if the request has no
// Authorization header. An invalid cookie is ignored instead of rejected, so that it does not fail
// a request that needs no credentials.
func (g *Gate) Cookies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, err := r.Cookie(SessionCookie); err == nil && r.Header.Get("Authorization") == "" {
			if l, err := g.resume(c.Value); err == nil && g.validate(l) == nil {
				r.Header.Set("Authorization", bearerPrefix+c.Value)
			}
		}
		next.ServeHTTP(w, r)
	})
}

// StartSession sets a session cookie if the request carried a password. A session cannot renew
// itself, or it would never expire.
func (g *Gate) StartSession(w http.ResponseWriter, r *http.Request) error {
	if _, _, password := r.BasicAuth(); !password {
		return nil
	}
	return g.startSession(w, r, *LoginOf(r.Context()))
}

// maxCookieBytes keeps a cookie's value within the size limit of browsers.
const maxCookieBytes = 4000

func (g *Gate) startSession(w http.ResponseWriter, r *http.Request, l Login) (err error) {
	life := sessionTime
	if l.Principal.External {
		life = g.providers().SessionTime
	}
	l.Until = earlier(l.Until, g.now().Add(life))
	var token string
	if l.Method == ByPassword {
		token = g.Session(l.Principal.User, l.Until)
	} else if token, err = g.issue(&l, useLogin); err != nil {
		return err
	}
	if len(token) > maxCookieBytes {
		return loginError("the user's roles and attributes are too large for the session cookie: map fewer groups and claims in the identity file")
	}
	setSession(w, r, token, int(life/time.Second))
	return nil
}

// earlier returns the earlier of two expiry times. If a is zero, it counts as never expiring.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

// ClearSession deletes the session cookie.
func ClearSession(w http.ResponseWriter, r *http.Request) { setSession(w, r, "", -1) }

func setSession(w http.ResponseWriter, r *http.Request, token string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: SessionCookie, Value: token, Path: "/", MaxAge: seconds,
		HttpOnly: true, Secure: overTLS(r), SameSite: http.SameSiteStrictMode})
}

// overTLS reports whether the browser speaks TLS, with this process or with a proxy in front of it.
func overTLS(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https"
}
