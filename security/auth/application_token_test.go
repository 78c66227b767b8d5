package auth

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// newKeyGate returns a Gate with the keys shop:k and bank:k, whose clock stands at 1,000 s.
func newKeyGate() (*Gate, map[string]*SigningKey) {
	keys := map[string]*SigningKey{
		"shop:k": {Role: "shop", Name: "k", Salt: "1", Reserved: []string{"region"}},
		"bank:k": {Role: "bank", Name: "k", Salt: "1"},
	}
	g := NewGate(store{}, "cluster secret", func() bool { return false })
	g.EnableApplicationTokens(func(role, name string) *SigningKey { return keys[role+":"+name] })
	g.now = func() time.Time { return time.Unix(1000, 0) }
	return g, keys
}

func signJWT(secret, algorithm, keyID, claims string) string {
	text := b64.EncodeToString(fmt.Appendf(nil, `{"alg":%q,"kid":%q}`, algorithm, keyID)) + "." + b64.EncodeToString([]byte("{"+claims+"}"))
	return text + "." + b64.EncodeToString(mac([]byte(secret), text))
}

const validClaims = `"sub":"acme","exp":2000`

func TestApplicationTokenClaims(t *testing.T) {
	g, keys := newKeyGate()
	for _, c := range [][2]string{
		{validClaims + `,"iat":1,"nbf":1030,"iss":"x","jti":"y","aud":"alluvium"`, "app:shop:acme [shop]"},
		{validClaims + `,"attributes":{"Tenant":9007199254740993,"b":true}`, "map[b:true tenant:9007199254740993]"},
		{validClaims + `,"endpoints":{"e":{"a":"x","b":[1, "2"]}}`, "map[e:map[a:[x] b:[1 2]]]"},
		{`"sub":"acme"`, `"exp" is required`},
		{`"sub":"acme","exp":90000`, "at most 24 hours"},
		{`"sub":"acme","exp":1e300`, "claims are invalid"},
		{`"sub":"acme","exp":-62135596800`, `"exp" is required`},
		{`"sub":"acme","exp":1000`, "expired"},
		{`"exp":2000`, `"sub" is required`},
		{`"sub":"a\nb","exp":2000`, "single line"},
		{validClaims + `,"nbf":1500`, "in the future"},
		{validClaims + `,"aud":"other"`, `"aud" must`},
		{validClaims + `,"roles":["bank"]`, "unknown field"},
		{validClaims + `,"attributes":{"REGION":"x"}`, "its role defines it"},
		{validClaims + `,"attributes":{"a":null}`, "must be one"},
		{validClaims + `,"attributes":{"a":1,"A":2}`, "must be one"},
		{validClaims + `,"endpoints":null`, "at least one"},
		{validClaims + `,"endpoints":{}`, "at least one"},
		{validClaims + `,"endpoints":{"":{}}`, "must have a name"},
		{validClaims + `,"endpoints":{"e":null}`, "an object of fixed"},
		{validClaims + `,"endpoints":{"e":{"a":null}}`, "must be a string"},
		{validClaims + `,"endpoints":{"e":{"a":[]}}`, "must be a string"},
		{validClaims + `,"endpoints":{"other":{}}`, ErrOutOfScope.Error()},
		{validClaims + strings.Repeat(" ", maxTokenBytes), "exceeds"},
	} {
		l, err := g.bearer(t.Context(), Client{endpoint: "e"}, signJWT(g.SigningSecret(keys["shop:k"]), "HS256", "shop:k", c[0]))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintln(l.Principal.User, l.Principal.Roles, l.Principal.Attributes, l.Endpoints)
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%.100s: got %s, want %s", c[0], got, c[1])
		}
	}
}

func TestForgedApplicationTokens(t *testing.T) {
	g, keys := newKeyGate()
	secret := g.SigningSecret(keys["shop:k"])
	unsigned := signJWT(secret, "none", "shop:k", validClaims)
	for name, token := range map[string]string{
		"another role": signJWT(secret, "HS256", "bank:k", validClaims),
		"unknown key":  signJWT(secret, "HS256", "shop:x", validClaims),
		"empty secret": signJWT("", "HS256", "shop:k", validClaims),
		"unsigned":     unsigned[:strings.LastIndex(unsigned, ".")+1],
	} {
		if _, err := g.bearer(t.Context(), Client{}, token); !IsRejection(err) {
			t.Errorf("%s: got %v, want a rejection", name, err)
		}
	}
}

func TestForwardedLoginKeepsKeyAndScope(t *testing.T) {
	g, keys := newKeyGate()
	c := Client{endpoint: "e"}
	direct, err := g.bearer(t.Context(), c, signJWT(g.SigningSecret(keys["shop:k"]), "HS256", "shop:k", validClaims+`,"endpoints":{"e":{}}`))
	if err != nil {
		t.Fatal(err)
	}
	header := g.DelegationHeader(direct)
	forwarded, err := g.bearer(t.Context(), c, strings.TrimPrefix(header, bearerPrefix))
	if err != nil {
		t.Fatal(err)
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/endpoints/e", nil)
	r.Header.Set("Authorization", header)
	if g.Users(http.NotFoundHandler()).ServeHTTP(w, r); w.Code != http.StatusForbidden {
		t.Errorf("Users responded to a restricted token with %d", w.Code)
	}
	keys["shop:k"].Salt = "2" // revoked and created again
	for _, l := range []*Login{direct, forwarded} {
		if err := g.validate(l); !errors.Is(err, ErrExpired) {
			t.Errorf("forwarded=%t: got %v, want ErrExpired", l.forwarded, err)
		}
	}
}

func TestCachedApplicationTokenIsValidated(t *testing.T) {
	for name, change := range map[string]func(*Gate, map[string]*SigningKey){
		"expired":   func(g *Gate, _ map[string]*SigningKey) { g.now = func() time.Time { return time.Unix(2000, 0) } },
		"revoked":   func(_ *Gate, keys map[string]*SigningKey) { clear(keys) },
		"replaced":  func(_ *Gate, keys map[string]*SigningKey) { keys["shop:k"].Salt = "2" },
		"suspended": func(_ *Gate, keys map[string]*SigningKey) { keys["shop:k"].Suspended = errors.New("can log in") },
		"reserved":  func(_ *Gate, keys map[string]*SigningKey) { keys["shop:k"].Reserved = []string{"tenant"} },
	} {
		g, keys := newKeyGate()
		token := signJWT(g.SigningSecret(keys["shop:k"]), "HS256", "shop:k", validClaims+`,"attributes":{"tenant":"a"}`)
		if _, err := g.bearer(t.Context(), Client{}, token); err != nil || len(g.verified.logins) != 1 {
			t.Fatalf("%d cached logins, error %v", len(g.verified.logins), err)
		}
		change(g, keys)
		if _, err := g.bearer(t.Context(), Client{}, token); !IsRejection(err) {
			t.Errorf("%s: got %v, want a rejection", name, err)
		}
	}
}
