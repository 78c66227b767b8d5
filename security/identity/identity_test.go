package identity

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/identity/identitytest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var quiet = slog.New(slog.DiscardHandler)

type claimSet = identitytest.Claims

var ann = claimSet{"preferred_username": "ann", "groups": []string{"sales", "other"}, "org": claimSet{"tenant": "acme"}}

// outcome is a principal or an error as text.
func outcome(p *auth.Principal, err error) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(p.User, " ", p.Roles, " ", p.Attributes, " ", p.External && !p.Trusted)
}

func newOIDC(t testing.TB) (*OIDC, *identitytest.Issuer) {
	i := identitytest.NewIssuer(t, ann)
	o, err := NewOIDC(OIDCConfig{Issuer: i.URL, ClientID: identitytest.ClientID, Audiences: []string{"api"}, Mapping: Mapping{
		Roles: map[string][]string{"sales": {"analyst"}, "ops": {"operator", "analyst"}}, Attributes: map[string]string{"tenant": "org.tenant"}}}, quiet)
	if err != nil {
		t.Fatal(err)
	}
	return o, i
}

func verify(t *testing.T, o *OIDC, token, want string) {
	t.Helper()
	p, _, err := o.Verify(t.Context(), token)
	if got := outcome(p, err); !strings.Contains(got, want) || err != nil && !auth.IsRejection(err) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTokens(t *testing.T) {
	o, i := newOIDC(t)
	f := func(changed claimSet, want string) {
		t.Helper()
		verify(t, o, i.Token(changed), want)
	}
	f(nil, "oidc:ann [analyst] map[tenant:acme] true")
	f(claimSet{"groups": []string{"ops", "sales"}}, "[analyst operator]")
	f(claimSet{"groups": "ops"}, "[analyst operator]")
	f(claimSet{"groups": []string{"analyst", "admin"}}, "none of the groups of oidc:ann is mapped to a role")
	f(claimSet{"groups": nil}, "none of the groups")
	f(claimSet{"org": nil}, "[analyst] map[] true")
	f(claimSet{"org.tenant": []any{"b", 7}}, "map[tenant:7,b]")
	f(claimSet{"org.tenant": []string{"a,b", "c"}}, "contains a comma")
	f(claimSet{"org.tenant": 1<<53 + 1}, "map[] true")
	f(claimSet{"preferred_username": nil}, "missing the claim preferred_username")
	f(claimSet{"preferred_username": "a\nb"}, "usable user name")
	f(claimSet{"aud": []string{"x", "api"}}, "oidc:ann")
	f(claimSet{"aud": "another program"}, "not meant for this cluster")
	f(claimSet{"aud": nil}, "not meant for this cluster")
	f(claimSet{"iss": "https://other.example"}, "from a different issuer")
	f(claimSet{"exp": time.Now().Unix()}, "has expired")
	f(claimSet{"exp": nil}, "has expired")
	f(claimSet{"nbf": time.Now().Add(time.Hour).Unix()}, "not valid yet")

	stranger := identitytest.NewIssuer(t, ann).Key()
	stranger.KeyID = i.Key().KeyID
	verify(t, o, i.SignedBy(jose.SigningKey{Algorithm: jose.ES256, Key: stranger}, nil), "not signed by")
	verify(t, o, i.SignedBy(jose.SigningKey{Algorithm: jose.HS256, Key: make([]byte, 32)}, nil), auth.ErrBadLogin.Error())
	body := strings.Split(i.Token(nil), ".")[1]
	verify(t, o, base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))+"."+body+".", auth.ErrBadLogin.Error())

	o.cfg.UserClaim = "email"
	f(claimSet{"email": "ann@example.org", "email_verified": true}, "oidc:ann@example.org")
	f(claimSet{"email": "ann@example.org", "email_verified": false}, "not verified")
}

func TestKeysOfTheProvider(t *testing.T) {
	o, i := newOIDC(t)
	now := time.Now()
	o.now = func() time.Time { return now }
	const isAway = "is unavailable"
	first := i.Token(nil)
	i.Unavailable.Store(true)
	verify(t, o, first, isAway)
	i.Unavailable.Store(false)
	now = now.Add(minFetchInterval)
	verify(t, o, first, "oidc:ann")

	i.Rotate()
	second := i.Token(nil)
	for range 20 {
		verify(t, o, second, "not signed by")
	}
	if n := i.Fetches.Load(); n != 1 {
		t.Errorf("unknown key IDs caused %d JWKS fetches", n)
	}
	now = now.Add(minFetchInterval)
	verify(t, o, second, "oidc:ann")
	verify(t, o, first, "not signed by")

	i.Unavailable.Store(true)
	now = now.Add(keyRefreshInterval)
	verify(t, o, second, "oidc:ann")
	verify(t, o, first, isAway)
	now = now.Add(staleTime)
	verify(t, o, second, isAway)

	i.Unavailable.Store(false)
	now = now.Add(minFetchInterval)
	verify(t, o, second, "oidc:ann")
	i.Rotate() // revokes the key that signed second
	now = now.Add(keyRefreshInterval)
	verify(t, o, second, "not signed by")
}

func FuzzVerify(f *testing.F) {
	o, i := newOIDC(f)
	f.Add(i.Token(claimSet{"groups": "none"}))
	f.Add("e30.e30.")
	f.Fuzz(func(t *testing.T, token string) {
		if p, _, err := o.Verify(context.Background(), token); !auth.IsRejection(err) {
			t.Errorf("%v, %v", p, err)
		}
	})
}

func TestCodeFlow(t *testing.T) {
	o, _ := newOIDC(t)
	begun := auth.Flow{Callback: "https://console.example" + auth.CallbackPath, State: "s", Nonce: "n", Verifier: "v"}
	code := func() string {
		to, err := o.Begin(t.Context(), begun)
		if err != nil {
			t.Fatal(err)
		}
		req, _ := http.NewRequest("GET", to, nil)
		res, err := o.client.Transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		back, _ := url.Parse(res.Header.Get("Location"))
		return back.Query().Get("code")
	}
	f := func(code string, change func(*auth.Flow), want string) {
		t.Helper()
		flow := begun
		change(&flow)
		if got := outcome(o.Finish(t.Context(), flow, code)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	once := code()
	f(once, func(*auth.Flow) {}, "oidc:ann [analyst]")
	f(once, func(*auth.Flow) {}, "invalid_grant")
	f(code(), func(f *auth.Flow) { f.Verifier = "of a thief" }, "invalid_grant")
	f(code(), func(f *auth.Flow) { f.Nonce = "other" }, "a different login")
}

func TestDevice(t *testing.T) {
	t.Parallel()
	o, i := newOIDC(t)
	var told strings.Builder
	d := &Device{Issuer: i.URL, ClientID: identitytest.ClientID, Out: &told}
	for range 2 {
		token, err := d.Token(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		verify(t, o, token, "oidc:ann")
	}
	if i.Devices.Load() != 1 || !strings.Contains(told.String(), "ABCD-EFGH") {
		t.Errorf("asked %d times: %s", i.Devices.Load(), &told)
	}
}

func TestLDAP(t *testing.T) {
	const people, sales = "ou=people,dc=example", "cn=sales,ou=groups,dc=example"
	dir := identitytest.NewDirectory(t, map[string]identitytest.Entry{
		"cn=search": {"userPassword": {"find"}},
		"uid=ann," + people: {
			"uid":          {"ann"},
			"userPassword": {"pw"},
			"o":            {"acme"},
			"active":       {"yes"},
			"memberOf":     {"CN=Sales, ou=groups,dc=example"},
		},
		"uid=bob," + people:                    {"uid": {"bob"}, "userPassword": {"pw"}, "active": {"yes"}},
		"uid=gone," + people:                   {"uid": {"gone"}, "userPassword": {"pw"}},
		"cn=a," + people:                       {"uid": {"twin"}, "userPassword": {"pw"}, "active": {"yes"}},
		"cn=b," + people:                       {"uid": {"twin"}, "userPassword": {"pw"}, "active": {"yes"}},
		sales:                                  {"member": {"uid=ann," + people, "uid=gone," + people, "cn=a," + people, "cn=b," + people}},
		"cn=sales,ou=own,ou=groups,dc=example": {"member": {"uid=bob," + people}},
	})
	cfg := LDAPConfig{URL: dir.URL, CA: dir.CA, BindDN: "cn=search", BindPasswordFile: write(t, "find\n"), UserBase: people, UserFilter: "(active=yes)",
		GroupBase: "ou=groups,dc=example", Mapping: Mapping{Roles: map[string][]string{sales: {"analyst"}}, Attributes: map[string]string{"tenant": "o"}}}
	open := func(change func(*LDAPConfig)) *LDAP {
		c := cfg
		change(&c)
		l, err := NewLDAP(c, quiet)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	f := func(l *LDAP, user, password, want string) {
		t.Helper()
		if got := outcome(l.Bind(t.Context(), user, password)); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", user, got, want)
		}
	}
	l, wrong := open(func(*LDAPConfig) {}), auth.ErrBadLogin.Error()
	f(l, "ann", "pw", "ldap:ann [analyst] map[tenant:acme] true")
	f(l, "ANN", "pw", "ldap:ann ")
	f(l, "ann", "other", wrong)
	f(l, "ann", "", wrong)
	f(l, "ann", "\x00", wrong)
	f(l, "nobody", "pw", wrong)
	f(l, "gone", "pw", wrong)
	f(l, "twin", "pw", wrong)
	f(l, "ann)(uid=*", "pw", wrong)
	f(l, "bob", "pw", "none of the groups of ldap:bob")
	f(open(func(c *LDAPConfig) { c.GroupBase = "" }), "ann", "pw", "[analyst]")
	f(open(func(c *LDAPConfig) { c.Roles = map[string][]string{"*": {"all"}} }), "bob", "pw", "[all]")
	f(open(func(c *LDAPConfig) { c.CA = "" }), "ann", "pw", "is unavailable")
	f(open(func(c *LDAPConfig) { c.BindPasswordFile = write(t, "old") }), "ann", "pw", "is unavailable")

	was := &auth.Principal{User: "ldap:ann"}
	if got := outcome(l.Lookup(t.Context(), was)); !strings.Contains(got, "[analyst]") {
		t.Error(got)
	}
	dir.Set(sales, nil)
	if _, err := l.Lookup(t.Context(), was); !auth.IsRejection(err) || errors.Is(err, auth.ErrProviderUnavailable) {
		t.Errorf("out of the group: %v", err)
	}
	dir.Unavailable.Store(true)
	f(l, "ann", "pw", "is unavailable")
}

func write(t testing.TB, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLoad(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if _, err := Load(write(t, text), quiet); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	f("", "<nil>")
	f("{sessionTime: 8h, oidc: {issuer: 'https://id.example', clientId: a, roles: {g: [r]}}}", "<nil>")
	f("sessionTime: 100h", "between")
	f("saml: {}", "field saml not found")
	f("oidc: {issuer: 'http://id.example', clientId: a, roles: {g: [r]}}", "https://")
	f("oidc: {issuer: 'https://id.example', roles: {g: [r]}}", "clientId is missing")
	f("oidc: {issuer: 'https://id.example', clientId: a}", "roles setting is required")
	f("oidc: {issuer: 'https://id.example', clientId: a, redirectUrl: 'https://c.example'}", "must end in")
	f("ldap: {url: 'ldap://d.example', userBase: dc=x, roles: {'cn=g,dc=x': [r]}}", "<nil>")
	f("ldap: {url: d.example}", "neither ldaps")
	f("ldap: {url: 'ldap://d.example', userBase: dc=x, roles: {g: [r]}}", "not the DN of a group")
	f("ldap: {url: 'ldap://d.example', userBase: dc=x, userFilter: '(a'}", "userFilter")
	f("ldap: {url: 'ldap://d.example', userBase: dc=x, groupFilter: '(member=*)'}", "must contain {dn}")
	f("ldap: {url: 'ldap://d.example', userBase: dc=x, bindDn: cn=s}", "must be set together")
	f("certificates: {ca: /nowhere}", "no such file")
}
