package auth

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeUsers implements Accounts and Directory, and may change while sessions are watched.
type fakeUsers struct {
	mu       sync.Mutex
	accounts store
	listed   map[string][]string // the roles of each LDAP user
	away     bool
	binds    int
}

func (u *fakeUsers) change(f func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	f()
}

func (u *fakeUsers) Account(user string) (a Account, ok bool) {
	u.change(func() { a, ok = u.accounts[user] })
	return a, ok
}

func (u *fakeUsers) MayMonitor(who *Principal) bool { return u.Superuser(who) }

func (u *fakeUsers) Superuser(who *Principal) (ok bool) {
	u.change(func() { ok = u.accounts.Superuser(who) })
	return ok
}

func (*fakeUsers) Disabled(string) bool { return false }

func (u *fakeUsers) Bind(ctx context.Context, user, password string) (*Principal, error) {
	u.change(func() { u.binds++ })
	found, err := u.Lookup(ctx, &Principal{User: "ldap:" + user})
	if err == nil && password != "listed" {
		return nil, ErrBadLogin
	}
	return found, err
}

func (u *fakeUsers) Lookup(_ context.Context, was *Principal) (*Principal, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch roles := u.listed[was.User]; {
	case u.away:
		return nil, ErrProviderUnavailable
	case roles != nil:
		return &Principal{User: was.User, External: true, Roles: roles}, nil
	}
	return nil, ErrBadLogin
}

// gateFixture is a Gate with administrator root, user ann and LDAP user eve.
type gateFixture struct {
	*fakeUsers
	t    *testing.T
	gate *Gate
	seen chan Attempt
}

func newGateFixture(t *testing.T) *gateFixture {
	v, _ := NewVerifier("secret")
	gf := &gateFixture{t: t, seen: make(chan Attempt, 1000),
		fakeUsers: &fakeUsers{accounts: store{"root": {Verifier: v, Admin: true}, "ann": {Verifier: v}}, listed: map[string][]string{"ldap:eve": {"sales"}}}}
	gf.gate = gf.another()
	gf.gate.Trust(Providers{Directory: gf.fakeUsers, SessionTime: time.Hour, EmergencyFile: filepath.Join(t.TempDir(), "emergency")})
	gf.gate.Observe(func(a Attempt) error { gf.seen <- a; return nil })
	return gf
}

// another returns the Gate of a second process, which has no identity providers.
func (gf *gateFixture) another() *Gate {
	return NewGate(gf.fakeUsers, "cluster secret", func() bool { return false })
}

func (gf *gateFixture) login(user, password string) *Login {
	gf.t.Helper()
	l, err := gf.gate.password(gf.t.Context(), Client{}, user, password)
	if err != nil {
		gf.t.Fatalf("%s: %v", user, err)
	}
	return l
}

func (gf *gateFixture) mint(by *Login, req TokenRequest) string {
	gf.t.Helper()
	if req.Life == 0 {
		req.Life = time.Hour
	}
	token, _, err := gf.gate.Mint(by, req)
	if err != nil {
		gf.t.Fatal(err)
	}
	return token
}

// expect authenticates a token at a second process. want is the principal as JSON, or the error.
func (gf *gateFixture) expect(token, want string) *Login {
	gf.t.Helper()
	l, err := gf.another().bearer(gf.t.Context(), Client{}, strings.TrimPrefix(token, bearerPrefix))
	got := fmt.Sprint(err)
	if err == nil {
		text, _ := json.Marshal(l.Principal)
		got = string(text)
	}
	if !strings.Contains(got, want) {
		gf.t.Errorf("got %s, want %s", got, want)
	}
	return l
}

func (gf *gateFixture) setPassword(user string) {
	v, _ := NewVerifier("another")
	gf.change(func() { gf.accounts[user] = Account{Verifier: v, Admin: gf.accounts[user].Admin} })
}

func (gf *gateFixture) emergency() *Login {
	password, err := WriteEmergency(gf.gate.providers().EmergencyFile, time.Now().Add(time.Hour))
	if err != nil {
		gf.t.Fatal(err)
	}
	return gf.login(EmergencyUser, password)
}

func TestTokensCannotEscalatePrivileges(t *testing.T) {
	gf := newGateFixture(t)
	root, ann, eve := gf.login("root", "secret"), gf.login("ann", "secret"), gf.login("eve", "listed")
	filters, shop := map[string]string{"t": "a = 1"}, TokenRequest{Subject: "acme", Roles: []string{"shop"}, Attributes: map[string]string{"tenant": "acme"}}
	ofAnn, ofRoot := gf.mint(ann, TokenRequest{Filters: filters}), gf.mint(root, shop)
	asToken := gf.expect(ofAnn, `{"user":"ann","token":true,"filters":{"t":"a = 1"}}`)
	gf.expect(ofRoot, `{"user":"token:acme","external":true,"token":true,"roles":["shop"],"attributes":{"tenant":"acme"}}`)
	gf.expect(gf.mint(eve, TokenRequest{}), `{"user":"ldap:eve","external":true,"token":true,"roles":["sales"]}`)
	gf.expect(gf.mint(root, TokenRequest{Only: "page 7"}), "only for the dashboard")
	if gf.expect(gf.mint(root, TokenRequest{Filters: filters}), "root").Admin {
		t.Error("a token with filters may change everything")
	}

	refused := func(by *Login, req TokenRequest, want string) {
		t.Helper()
		if _, _, err := gf.gate.Mint(by, req); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: got %v, want %q", req, err, want)
		}
	}
	refused(ann, TokenRequest{Life: time.Hour, Roles: []string{"shop"}}, "only administrators")
	refused(eve, TokenRequest{Life: time.Hour, Roles: []string{"sales"}}, "only administrators")
	refused(ann, TokenRequest{Life: time.Hour, Attributes: shop.Attributes}, "must also specify roles")
	refused(asToken, TokenRequest{Life: time.Hour}, "cannot create tokens while logged in")
	refused(gf.emergency(), TokenRequest{Life: time.Hour}, "cannot create tokens while logged in")
	refused(root, TokenRequest{Life: MaxTokenTime + 1}, "token lifetime")
	refused(root, TokenRequest{Life: time.Hour, Filters: map[string]string{"t": " "}}, "the table name and the predicate must not be empty")
	refused(root, TokenRequest{Life: time.Hour, Filters: map[string]string{"t": strings.Repeat("x", maxTokenBytes)}}, "would exceed")
	short := *eve
	short.Until = time.Now().Add(time.Minute)
	if _, l, _ := gf.gate.Mint(&short, TokenRequest{Life: time.Hour}); l.Until.After(short.Until) {
		t.Error("a token outlives the login of a provider")
	}
	if _, l, _ := gf.gate.Mint(eve, TokenRequest{Life: MaxTokenTime}); time.Until(l.Until) > gf.gate.providers().SessionTime {
		t.Error("a password of the directory gives a token that outlives a session")
	}

	body, proof, _ := strings.Cut(strings.TrimPrefix(ofAnn, ticketPrefix), ".")
	text, _ := b64.DecodeString(body)
	gf.expect(ticketPrefix+b64.EncodeToString([]byte(strings.Replace(string(text), "a = 1", "true", 1)))+"."+proof, ErrExpired.Error())
	gf.setPassword("ann")
	gf.expect(ofAnn, ErrExpired.Error())
	gf.change(func() { gf.accounts["root"] = Account{Verifier: gf.accounts["root"].Verifier} })
	gf.expect(ofRoot, "no longer an administrator")
}

func TestTokenEndsWhenItsUserNameIsReused(t *testing.T) {
	gf := newGateFixture(t)
	gf.accounts["bot"] = Account{ID: "first", Admin: true}
	l, err := gf.gate.finishAttempt(Attempt{}, &Login{Principal: &Principal{User: "bot"}, Method: ByCertificate}, nil)
	if err != nil {
		t.Fatal(err)
	}
	own := gf.mint(l, TokenRequest{})
	tokens := []string{
		own, gf.mint(l, TokenRequest{Subject: "bot", Roles: []string{"sales"}}), gf.gate.DelegationHeader(l),
		gf.gate.DelegationHeader(gf.expect(own, "bot")),
	}
	for _, token := range tokens {
		gf.expect(token, "bot")
	}
	gf.accounts["bot"] = Account{ID: "second", Admin: true}
	for _, token := range tokens {
		gf.expect(token, ErrExpired.Error())
	}
}

func FuzzTicket(f *testing.F) {
	f.Add(`{"use":"login","principal":{"user":"x","trusted":true}}`, "AAAA")
	f.Add(`{"use":"login","method":"emergency","principal":{},"creator":{"external":true},"chosen":true}`, "")
	f.Add(`{"principal":null}`, ".")
	g := NewGate(store{}, "cluster secret", func() bool { return true })
	f.Fuzz(func(t *testing.T, body, proof string) {
		if l, err := g.bearer(context.Background(), Client{}, ticketPrefix+b64.EncodeToString([]byte(body))+"."+proof); !IsRejection(err) {
			t.Errorf("%v, %v", l, err)
		}
	})
}

func TestOpenSessionsEnd(t *testing.T) {
	// f opens a session, calls the function then, and checks that the session ends within the given
	// time (0 means that it must not end).
	f := func(name string, open func(*gateFixture) *Login, then func(*gateFixture), within time.Duration) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gf := newGateFixture(t)
				ctx, end := context.WithCancelCause(t.Context())
				defer end(nil)
				gf.gate.Watch(ctx, Client{}, open(gf), end)
				if time.Sleep(10 * time.Minute); ctx.Err() != nil {
					t.Fatal(context.Cause(ctx))
				}
				then(gf)
				if within == 0 {
					time.Sleep(10 * time.Minute)
				}
				time.Sleep(within)
				if synctest.Wait(); IsRejection(context.Cause(ctx)) != (within > 0) {
					t.Errorf("the session's end: %v", context.Cause(ctx))
				}
			})
		})
	}
	const soon = time.Second / 2
	ann, eve := func(gf *gateFixture) *Login { return gf.login("ann", "secret") }, func(gf *gateFixture) *Login { return gf.login("eve", "listed") }
	token := func(gf *gateFixture) *Login {
		return gf.expect(gf.mint(ann(gf), TokenRequest{Life: 30 * time.Minute}), "ann")
	}
	drop := func(gf *gateFixture) { gf.change(func() { delete(gf.accounts, "ann") }) }
	f("dropped", ann, drop, soon)
	f("another password", ann, func(gf *gateFixture) { gf.setPassword("ann") }, 0)
	f("token expires", token, func(*gateFixture) { time.Sleep(20 * time.Minute) }, soon)
	f("maker dropped", token, drop, soon)
	f("maker has another password", token, func(gf *gateFixture) { gf.setPassword("ann") }, soon)
	f("emergency closed", (*gateFixture).emergency, func(gf *gateFixture) { os.Remove(gf.gate.providers().EmergencyFile) }, soon)
	f("emergency reopened", (*gateFixture).emergency, func(gf *gateFixture) { gf.emergency() }, soon)
	f("out of the directory", eve, func(gf *gateFixture) { gf.change(func() { clear(gf.listed) }) }, ldapLookupInterval)
	f("other groups", eve, func(gf *gateFixture) { gf.change(func() { gf.listed["ldap:eve"] = []string{"other"} }) }, ldapLookupInterval)
	f("directory away", eve, func(gf *gateFixture) { gf.change(func() { gf.away = true }) }, 0)
}

func TestLDAPOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gf := newGateFixture(t)
		passed := gf.gate.DelegationHeader(gf.login("eve", "listed"))
		gf.change(func() { gf.away = true })
		gf.login("eve", "listed")
		gf.expect(passed, "ldap:eve")
		f := func(user, password string, want error) {
			t.Helper()
			if _, err := gf.gate.password(t.Context(), Client{}, user, password); !errors.Is(err, want) {
				t.Errorf("%s, %s: got %v, want %v", user, password, err, want)
			}
		}
		f("eve", "other", ErrProviderUnavailable)
		time.Sleep(CacheTime)
		f("eve", "listed", ErrProviderUnavailable)
		f("ann", "secret", nil)
		f("ann", "listed", ErrBadLogin) // LDAP is not consulted for local users
		time.Sleep(forwardedTTL)
		gf.expect(passed, ErrExpired.Error())
	})
}

// script is a fake Dialogue for a client that knows one password. It records which kinds of
// authentication were requested.
type script struct {
	password, asked string
	gone            bool
}

func (s *script) Prove(verifier string) (bool, error) {
	if s.asked += "scram"; s.gone {
		return false, os.ErrClosed
	}
	return CheckPassword(verifier, s.password), nil
}

func (s *script) Password() (string, error) {
	s.asked += "clear"
	return s.password, nil
}

func TestEveryAttemptIsObservedOnce(t *testing.T) {
	gf := newGateFixture(t)
	token, secure := gf.mint(gf.login("ann", "secret"), TokenRequest{}), &tls.ConnectionState{}
	<-gf.seen
	told := func() (all string) {
		for len(gf.seen) > 0 {
			a := <-gf.seen
			all += fmt.Sprintf("%s by %s, again %t: %v", a.User, a.Method, a.Repeated, a.Err)
		}
		return all
	}
	wire := func(user string, s script, state *tls.ConnectionState, asked, want string) {
		t.Helper()
		gf.gate.Handshake(t.Context(), Client{TLS: state}, true, user, &s)
		if got := told(); got != want || s.asked != asked {
			t.Errorf("%s was asked for %q: got %q, want %q", user, s.asked, got, want)
		}
	}
	wire("ann", script{password: "secret"}, nil, "scram", "ann by password, again false: <nil>")
	wire("ann", script{password: "x"}, secure, "scram", "ann by password, again false: "+ErrBadLogin.Error())
	wire("ann", script{gone: true}, nil, "scram", "")
	wire("eve", script{password: "listed"}, secure, "clear", "ldap:eve by ldap, again false: <nil>")
	wire("eve", script{password: "listed"}, nil, "", "eve by ldap, again false: "+errNeedsTLS.Error())
	wire(TokenUser, script{password: token}, secure, "clear", "ann by token, again false: <nil>")
	wire(TokenUser, script{password: token}, nil, "", "token by token, again false: "+errNeedsTLS.Error())
	wire(TokenUser, script{password: "cluster secret"}, secure, "clear", " by token, again false: "+ErrBadLogin.Error())

	web := func(header, want string) {
		t.Helper()
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("Authorization", header)
		gf.gate.Users(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), r)
		if got := told(); got != want {
			t.Errorf("%s: got %q, want %q", header, got, want)
		}
	}
	web("", "")
	web("Basic YW5uOnNlY3JldA==", "ann by password, again true: <nil>")
	web("Basic ZXZlOng=", "eve by ldap, again false: "+ErrBadLogin.Error())
	web("Bearer cluster secret", "cluster by cluster secret, again true: <nil>")
}

func TestLDAPGuessesAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gf, start := newGateFixture(t), time.Now()
		for i := range 200 {
			gf.gate.password(t.Context(), Client{Addr: "10.0.0.1:1"}, "eve", fmt.Sprint(i))
		}
		if took := time.Since(start); took < 150*userPenalty || gf.binds != 200 {
			t.Errorf("%d guesses took %v", gf.binds, took)
		}
		start = time.Now()
		if gf.login("eve", "listed"); time.Since(start) > 0 {
			t.Error("the user waits at another address")
		}
	})
}

func TestEmergencyFile(t *testing.T) {
	gf := newGateFixture(t)
	path := gf.gate.providers().EmergencyFile
	if l := gf.emergency(); !l.Admin || l.Method != ByEmergency {
		t.Errorf("%+v", l)
	}
	f := func(what string, life time.Duration, mode os.FileMode) {
		t.Helper()
		password, err := WriteEmergency(path, time.Now().Add(life))
		if err = errors.Join(err, os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
		if _, err := gf.gate.password(t.Context(), Client{}, EmergencyUser, password); !errors.Is(err, ErrBadLogin) {
			t.Errorf("a file %s: %v", what, err)
		}
	}
	f("that has expired", -time.Second, 0o600)
	f("for ever", 2*MaxEmergencyTime, 0o600)
	f("that others may write", time.Hour, 0o666)
}

// echoIssuer accepts the PKCE verifier as the authorization code.
type echoIssuer struct{ Issuer }

func (echoIssuer) Begin(_ context.Context, f Flow) (string, error) {
	return f.Callback + "?" + url.Values{"state": {f.State}, "code": {f.Verifier}}.Encode(), nil
}

func (echoIssuer) Finish(_ context.Context, f Flow, code string) (*Principal, error) {
	return &Principal{User: "oidc:ann", External: true}, wrongUnless(code == f.Verifier)
}

func TestBrowserLogin(t *testing.T) {
	gf := newGateFixture(t)
	gf.gate.Trust(Providers{Issuer: echoIssuer{}, SessionTime: time.Hour})
	begin := func(next string) *http.Response {
		w := httptest.NewRecorder()
		if err := gf.gate.RedirectToIssuer(w, httptest.NewRequest("GET", "/?next="+url.QueryEscape(next), nil)); err != nil {
			t.Fatal(err)
		}
		return w.Result()
	}
	finish := func(begun *http.Response, cookies []*http.Cookie) (*http.Response, error) {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", begun.Header.Get("Location"), nil)
		for _, c := range cookies {
			r.AddCookie(c)
		}
		err := gf.gate.HandleOIDCCallback(w, r)
		return w.Result(), err
	}
	for next, want := range map[string]string{
		"/ui/query?sql=a%20b": "/ui/query?sql=a%20b", "": "/ui/", "https://evil.example/ui/": "/ui/", "//evil.example": "/ui/", `/ui/../\evil.example`: "/ui/",
	} {
		begun := begin(next)
		res, err := finish(begun, begun.Cookies())
		if err != nil || res.Header.Get("Location") != want {
			t.Fatalf("%s: %v, %v", next, res.Header, err)
		}
		gf.expect(res.Cookies()[1].Value, "oidc:ann")
	}
	for _, cookies := range [][]*http.Cookie{nil, begin("").Cookies()} {
		if _, err := finish(begin(""), cookies); !strings.Contains(fmt.Sprint(err), "started in another browser") {
			t.Errorf("another user's login: %v", err)
		}
	}
}
