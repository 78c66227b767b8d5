// Package identitytest provides fake OpenID Connect and LDAP servers.
package identitytest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"
)

// ClientID is the one client that an Issuer knows.
const ClientID = "alluvium"

// Claims holds the payload of a JWT.
type Claims = map[string]any

// Issuer is a fake OIDC provider with one logged-in user. It requires PKCE.
type Issuer struct {
	URL string
	// Unavailable simulates an outage by responding with 503.
	Unavailable atomic.Bool
	// Fetches counts JWKS requests and Devices counts device code requests.
	Fetches, Devices atomic.Int64

	t      testing.TB
	person Claims
	mu     sync.Mutex // guards the fields below
	key    jose.JSONWebKey
	codes  map[string]url.Values // authorization requests, by issued code
}

// NewIssuer starts a fake OIDC provider that stops when the test ends.
func NewIssuer(t testing.TB, person Claims) *Issuer {
	i := &Issuer{t: t, person: person, codes: map[string]url.Values{}}
	i.Rotate()
	s := httptest.NewServer(i)
	t.Cleanup(s.Close)
	i.URL = s.URL
	return i
}

// Rotate replaces the signing key and stops publishing the old one.
func (i *Issuer) Rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		i.t.Fatal(err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.key = jose.JSONWebKey{Key: key, KeyID: rand.Text(), Use: "sig"}
}

// Key returns the current signing key.
func (i *Issuer) Key() jose.JSONWebKey {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.key
}

// Token returns a token valid for two days. changed overrides claims; a nil value removes one.
func (i *Issuer) Token(changed Claims) string {
	return i.SignedBy(jose.SigningKey{Algorithm: jose.ES256, Key: i.Key()}, changed)
}

// SignedBy is like Token but signs with the given key.
func (i *Issuer) SignedBy(key jose.SigningKey, changed Claims) string {
	c := Claims{"iss": i.URL, "aud": ClientID, "exp": time.Now().Add(48 * time.Hour).Unix()}
	maps.Copy(c, i.person)
	maps.Copy(c, changed)
	maps.DeleteFunc(c, func(_ string, v any) bool { return v == nil })
	signer, err := jose.NewSigner(key, nil)
	var token string
	if err == nil {
		token, err = jwt.Signed(signer).Claims(c).Serialize()
	}
	if err != nil {
		i.t.Error(err)
	}
	return token
}

// ServeHTTP implements http.Handler.
func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if i.Unavailable.Load() || r.ParseForm() != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	var answer any
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		answer = Claims{"issuer": i.URL, "authorization_endpoint": i.URL + "/authorize", "token_endpoint": i.URL + "/token",
			"device_authorization_endpoint": i.URL + "/device", "jwks_uri": i.URL + "/keys"}
	case "/keys":
		i.Fetches.Add(1)
		key := i.Key()
		answer = Claims{"keys": []any{Claims{"kty": "of tomorrow"}, key.Public()}}
	case "/authorize":
		back := url.Values{"code": {i.grant(r.Form)}, "state": {r.Form.Get("state")}}
		http.Redirect(w, r, r.Form.Get("redirect_uri")+"?"+back.Encode(), http.StatusFound)
		return
	case "/device":
		i.Devices.Add(1)
		answer = Claims{"device_code": i.grant(r.Form), "user_code": "ABCD-EFGH", "verification_uri": i.URL + "/confirm", "interval": 1, "expires_in": 600}
	case "/token":
		if answer = i.redeem(r.Form); answer == nil {
			w.WriteHeader(http.StatusBadRequest)
			answer = Claims{"error": "invalid_grant"}
		}
	}
	json.NewEncoder(w).Encode(answer) // an error means that the client is gone
}

func (i *Issuer) grant(request url.Values) string {
	i.mu.Lock()
	defer i.mu.Unlock()
	code := rand.Text()
	i.codes[code] = request
	return code
}

// redeem exchanges a single-use code for tokens, or returns nil.
func (i *Issuer) redeem(form url.Values) any {
	code := form.Get("code") + form.Get("device_code") + form.Get("refresh_token")
	i.mu.Lock()
	request, ok := i.codes[code]
	delete(i.codes, code)
	i.mu.Unlock()
	if !ok || form.Get("client_id") != ClientID || request.Get("redirect_uri") != form.Get("redirect_uri") ||
		!form.Has("refresh_token") && request.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(form.Get("code_verifier")) {
		return nil
	}
	return Claims{"access_token": "opaque", "token_type": "Bearer", "refresh_token": i.grant(nil), "id_token": i.Token(Claims{"nonce": request.Get("nonce")})}
}
