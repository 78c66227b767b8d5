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

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// fakeUsers implements Accounts and Directory, and may change while sessions are watched.
type fakeUsers struct {
	mu       sync.Mutex
	accounts store
	listed   map[string][]string // the roles of each LDAP user
	away     bool
	binds    int
}

func (p *fakeUsers) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *fakeUsers) Account(user string) (a Account, ok bool) {
	p.change(func() { a, ok = p.accounts[user] })
	return a, ok
}

func (p *fakeUsers) Superuser(who *Principal) (ok bool) {
	p.change(func() { ok = p.accounts.Superuser(who) })
	return ok
}

func (*fakeUsers) Disabled(string) bool { return false }

func (p *fakeUsers) Bind(ctx context.Context, user, password string) (*Principal, error) {
	p.change(func() { p.binds++ })
	found, err := p.Lookup(ctx, &Principal{User: "ldap:" + user})
	if err == nil && password != "listed" {
		return nil, ErrBadLogin
	}
	return found, err
}

func (p *fakeUsers) Lookup(_ context.Context, was *Principal) (*Principal, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch roles := p.listed[was.User]; {
	case p.away:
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
	b := &gateFixture{t: t, seen: make(chan Attempt, 1000),
		fakeUsers: &fakeUsers{accounts: store{"root": {Verifier: v, Admin: true}, "ann": {Verifier: v}}, listed: map[string][]string{"ldap:eve": {"sales"}}}}
	b.gate = b.another()
	b.gate.Trust(Providers{Directory: b.fakeUsers, SessionTime: time.Hour, EmergencyFile: filepath.Join(t.TempDir(), "emergency")})
	b.gate.Observe(func(a Attempt) error { b.seen <- a; return nil })
	return b
}

// another returns the Gate of a second process, which has no identity providers.
func (b *gateFixture) another() *Gate {
	return NewGate(b.fakeUsers, "cluster secret", func() bool { return false })
}

func (b *gateFixture) login(user, password string) *Login {
	b.t.Helper()
	l, err := b.gate.password(b.t.Context(), Client{}, user, password)
	if err != nil {
		b.t.Fatalf("%s: %v", user, err)
	}
	return l
}

func (b *gateFixture) mint(by *Login, req TokenRequest) string {
	b.t.Helper()
	if req.Life == 0 {
		req.Life = time.Hour
	}
	token, _, err := b.gate.Mint(by, req)
	if err != nil {
		b.t.Fatal(err)
	}
	return token
}

// expect authenticates a token at a second process. want is the principal as JSON, or the error.
func (b *gateFixture) expect(token, want string) *Login {
	b.t.Helper()
	l, err := b.another().bearer(b.t.Context(), Client{}, strings.TrimPrefix(token, bearerPrefix))
	got := fmt.Sprint(err)
	if err == nil {
		text, _ := json.Marshal(l.Principal)
		got = string(text)
	}
	if !strings.Contains(got, want) {
		b.t.Errorf("got %s, want %s", got, want)
	}
	return l
}

func (b *gateFixture) setPassword(user string) {
	v, _ := NewVerifier("another")
	b.change(func() { b.accounts[user] = Account{Verifier: v, Admin: b.accounts[user].Admin} })
}

func (b *gateFixture) emergency() *Login {
	password, err := WriteEmergency(b.gate.providers().EmergencyFile, time.Now().Add(time.Hour))
	if err != nil {
		b.t.Fatal(err)
	}
	return b.login(EmergencyUser, password)
}

func TestTokensCannotEscalatePrivileges(t *testing.T) {
	b := newGateFixture(t)
	root, ann, eve := b.login("root", "secret"), b.login("ann", "secret"), b.login("eve", "listed")
	filters, shop := map[string]string{"t": "a = 1"}, TokenRequest{Subject: "acme", Roles: []string{"shop"}, Attributes: map[string]string{"tenant": "acme"}}
	ofAnn, ofRoot := b.mint(ann, TokenRequest{Filters: filters}), b.mint(root, shop)
	asToken := b.expect(ofAnn, `{"user":"ann","token":true,"filters":{"t":"a = 1"}}`)
	b.expect(ofRoot, `{"user":"token:acme","external":true,"token":true,"roles":["shop"],"attributes":{"tenant":"acme"}}`)
	b.expect(b.mint(eve, TokenRequest{}), `{"user":"ldap:eve","external":true,"token":true,"roles":["sales"]}`)
	b.expect(b.mint(root, TokenRequest{Only: "page 7"}), "only for the dashboard")
	if b.expect(b.mint(root, TokenRequest{Filters: filters}), "root").Admin {
		t.Error("a token with filters may change everything")
	}

	refused := func(by *Login, req TokenRequest, want string) {
		t.Helper()
		if _, _, err := b.gate.Mint(by, req); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: got %v, want %q", req, err, want)
		}
	}
	refused(ann, TokenRequest{Life: time.Hour, Roles: []string{"shop"}}, "only administrators")
	refused(eve, TokenRequest{Life: time.Hour, Roles: []string{"sales"}}, "only administrators")
	refused(ann, TokenRequest{Life: time.Hour, Attributes: shop.Attributes}, "must also specify roles")
	refused(asToken, TokenRequest{Life: time.Hour}, "cannot create tokens while logged in")
	refused(b.emergency(), TokenRequest{Life: time.Hour}, "cannot create tokens while logged in")
	refused(root, TokenRequest{Life: MaxTokenTime + 1}, "token lifetime")
	refused(root, TokenRequest{Life: time.Hour, Filters: map[string]string{"t": " "}}, "the table name and the predicate must not be empty")
	refused(root, TokenRequest{Life: time.Hour, Filters: map[string]string{"t": strings.Repeat("x", maxTokenBytes)}}, "would exceed")
	short := *eve
	short.Until = time.Now().Add(time.Minute)
	if _, l, _ := b.gate.Mint(&short, TokenRequest{Life: time.Hour}); l.Until.After(short.Until) {
		t.Error("a token outlives the login of a provider")
	}
	if _, l, _ := b.gate.Mint(eve, TokenRequest{Life: MaxTokenTime}); time.Until(l.Until) > b.gate.providers().SessionTime {
		t.Error("a password of the directory gives a token that outlives a session")
	}

	body, proof, _ := strings.Cut(strings.TrimPrefix(ofAnn, ticketPrefix), ".")
	text, _ := b64.DecodeString(body)
	b.expect(ticketPrefix+b64.EncodeToString([]byte(strings.Replace(string(text), "a = 1", "true", 1)))+"."+proof, ErrExpired.Error())
	b.setPassword("ann")
	b.expect(ofAnn, ErrExpired.Error())
	b.change(func() { b.accounts["root"] = Account{Verifier: b.accounts["root"].Verifier} })
	b.expect(ofRoot, "no longer an administrator")
}

func TestTokenEndsWhenItsUserNameIsReused(t *testing.T) {
	b := newGateFixture(t)
	b.accounts["bot"] = Account{ID: "first", Admin: true}
	l, err := b.gate.finishAttempt(Attempt{}, &Login{Principal: &Principal{User: "bot"}, Method: ByCertificate}, nil)
	if err != nil {
		t.Fatal(err)
	}
	own := b.mint(l, TokenRequest{})
	tokens := []string{own, b.mint(l, TokenRequest{Subject: "bot", Roles: []string{"sales"}}), b.gate.DelegationHeader(l), b.gate.DelegationHeader(b.expect(own, "bot"))}
	for _, token := range tokens {
		b.expect(token, "bot")
	}
	b.accounts["bot"] = Account{ID: "second", Admin: true}
	for _, token := range tokens {
		b.expect(token, ErrExpired.Error())
	}
}

func FuzzTicket(f *testing.F) {
	f.Add(`{"use":"login","principal":{"user":"x","trusted":true}}`, "AAAA")
	f.Add(`{"use":"login","method":"emergency","principal":{},"maker":{"external":true},"chosen":true}`, "")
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
			testutil.Bubble(t, func(t *testing.T) {
				b := newGateFixture(t)
				ctx, end := context.WithCancelCause(t.Context())
				defer end(nil)
				b.gate.Watch(ctx, Client{}, open(b), end)
				if time.Sleep(10 * time.Minute); ctx.Err() != nil {
					t.Fatal(context.Cause(ctx))
				}
				then(b)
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
	ann, eve := func(b *gateFixture) *Login { return b.login("ann", "secret") }, func(b *gateFixture) *Login { return b.login("eve", "listed") }
	token := func(b *gateFixture) *Login {
		return b.expect(b.mint(ann(b), TokenRequest{Life: 30 * time.Minute}), "ann")
	}
	drop := func(b *gateFixture) { b.change(func() { delete(b.accounts, "ann") }) }
	f("dropped", ann, drop, soon)
	f("another password", ann, func(b *gateFixture) { b.setPassword("ann") }, 0)
	f("token expires", token, func(*gateFixture) { time.Sleep(20 * time.Minute) }, soon)
	f("maker dropped", token, drop, soon)
	f("maker has another password", token, func(b *gateFixture) { b.setPassword("ann") }, soon)
	f("emergency closed", (*gateFixture).emergency, func(b *gateFixture) { os.Remove(b.gate.providers().EmergencyFile) }, soon)
	f("emergency opened anew", (*gateFixture).emergency, func(b *gateFixture) { b.emergency() }, soon)
	f("out of the directory", eve, func(b *gateFixture) { b.change(func() { clear(b.listed) }) }, ldapLookupInterval)
	f("other groups", eve, func(b *gateFixture) { b.change(func() { b.listed["ldap:eve"] = []string{"other"} }) }, ldapLookupInterval)
	f("directory away", eve, func(b *gateFixture) { b.change(func() { b.away = true }) }, 0)
}

func TestLDAPOutage(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b := newGateFixture(t)
		passed := b.gate.DelegationHeader(b.login("eve", "listed"))
		b.change(func() { b.away = true })
		b.login("eve", "listed")
		b.expect(passed, "ldap:eve")
		f := func(user, password string, want error) {
			t.Helper()
			if _, err := b.gate.password(t.Context(), Client{}, user, password); !errors.Is(err, want) {
				t.Errorf("%s, %s: got %v, want %v", user, password, err, want)
			}
		}
		f("eve", "other", ErrProviderUnavailable)
		time.Sleep(CacheTime)
		f("eve", "listed", ErrProviderUnavailable)
		f("ann", "secret", nil)
		f("ann", "listed", ErrBadLogin) // LDAP is not consulted for local users
		time.Sleep(forwardedTTL)
		b.expect(passed, ErrExpired.Error())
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
	b := newGateFixture(t)
	token, secure := b.mint(b.login("ann", "secret"), TokenRequest{}), &tls.ConnectionState{}
	<-b.seen
	told := func() (all string) {
		for len(b.seen) > 0 {
			a := <-b.seen
			all += fmt.Sprintf("%s by %s, again %t: %v", a.User, a.Method, a.Repeated, a.Err)
		}
		return all
	}
	wire := func(user string, s script, state *tls.ConnectionState, asked, want string) {
		t.Helper()
		b.gate.Handshake(t.Context(), Client{TLS: state}, true, user, &s)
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
		b.gate.Users(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), r)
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
	testutil.Bubble(t, func(t *testing.T) {
		b, start := newGateFixture(t), time.Now()
		for i := range 200 {
			b.gate.password(t.Context(), Client{Addr: "10.0.0.1:1"}, "eve", fmt.Sprint(i))
		}
		if took := time.Since(start); took < 150*userPenalty || b.binds != 200 {
			t.Errorf("%d guesses took %v", b.binds, took)
		}
		start = time.Now()
		if b.login("eve", "listed"); time.Since(start) > 0 {
			t.Error("the user waits at another address")
		}
	})
}

func TestEmergencyFile(t *testing.T) {
	b := newGateFixture(t)
	path := b.gate.providers().EmergencyFile
	if l := b.emergency(); !l.Admin || l.Method != ByEmergency {
		t.Errorf("%+v", l)
	}
	f := func(what string, life time.Duration, mode os.FileMode) {
		t.Helper()
		password, err := WriteEmergency(path, time.Now().Add(life))
		if err = errors.Join(err, os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
		if _, err := b.gate.password(t.Context(), Client{}, EmergencyUser, password); !errors.Is(err, ErrBadLogin) {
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
	b := newGateFixture(t)
	b.gate.Trust(Providers{Issuer: echoIssuer{}, SessionTime: time.Hour})
	begin := func(next string) *http.Response {
		w := httptest.NewRecorder()
		if err := b.gate.RedirectToIssuer(w, httptest.NewRequest("GET", "/?next="+url.QueryEscape(next), nil)); err != nil {
			t.Fatal(err)
		}
		return w.Result()
	}
	finish := func(begun *http.Response, cookies []*http.Cookie) (*http.Response, error) {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", begun.Header.Get("Location"), nil)
		for _, c := range cookies {
			r.AddCookie(c)
		}
		err := b.gate.HandleOIDCCallback(w, r)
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
		b.expect(res.Cookies()[1].Value, "oidc:ann")
	}
	for _, cookies := range [][]*http.Cookie{nil, begin("").Cookies()} {
		if _, err := finish(begin(""), cookies); !strings.Contains(fmt.Sprint(err), "started in another browser") {
			t.Errorf("another user's login: %v", err)
		}
	}
}
