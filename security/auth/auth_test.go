package auth

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
)

func TestVerifier(t *testing.T) {
	v, err := NewVerifier("secret")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(v, "SCRAM-SHA-256$4096:") {
		t.Errorf("verifier %s", v)
	}
	if !CheckPassword(v, "secret") || CheckPassword(v, "Secret") || CheckPassword(v, "") || CheckPassword("x", "secret") {
		t.Error("correct and wrong passwords are not distinguished")
	}
	if w, _ := NewVerifier("secret"); w == v {
		t.Error("two verifiers have the same salt")
	}
	if _, err := NewVerifier(""); !errors.Is(err, ErrEmptyPassword) {
		t.Errorf("empty password: %v", err)
	}
	if _, err := NewVerifier(strings.Repeat("x", maxPasswordBytes+1)); !errors.Is(err, ErrLongPassword) {
		t.Errorf("endless password: %v", err)
	}
}

// TestKnownVerifier checks a verifier computed by PostgreSQL's rules for the
// example of RFC 7677.
func TestKnownVerifier(t *testing.T) {
	v, err := verifierOf("pencil", []byte("[m\x99h\x9d\x125\x8e\xec\xa0K\x14\x126\xfa\x81"), 4096)
	if err != nil {
		t.Fatal(err)
	}
	const want = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
	if v != want {
		t.Errorf("verifier %s, want %s", v, want)
	}
}

func TestParseVerifierRejectsMalformed(t *testing.T) {
	good, _ := NewVerifier("x")
	for _, bad := range []string{"", "x", strings.Replace(good, "256", "1", 1), strings.Replace(good, "4096", "0", 1),
		strings.Replace(good, "4096", "99999999999", 1), good + "$", good[:len(good)-4], strings.Replace(good, ":", "", 1),
		"SCRAM-SHA-256$4096:$AAAA:AAAA", "SCRAM-SHA-256$4096:!!$AAAA:AAAA"} {
		if _, err := ParseVerifier(bad); !errors.Is(err, ErrBadVerifier) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

func FuzzParseVerifier(f *testing.F) {
	good, _ := NewVerifier("x")
	f.Add(good)
	f.Fuzz(func(t *testing.T, s string) {
		if c, err := ParseVerifier(s); err == nil && (c.Iters < 1 || len(c.StoredKey) != 32) {
			t.Errorf("%q is read as %+v", s, c)
		}
	})
}

// An unknown user gets a deterministic mock verifier that looks like a real one.
func TestMockVerifier(t *testing.T) {
	v := MockVerifier("cluster", "bob")
	if _, err := ParseVerifier(v); err != nil {
		t.Errorf("%s: %v", v, err)
	}
	if v != MockVerifier("cluster", "bob") || v == MockVerifier("cluster", "ann") || v == MockVerifier("other", "bob") {
		t.Error("the mock verifier must be determined by the secret and the user name")
	}
	if CheckPassword(v, "") || CheckPassword(v, "bob") {
		t.Error("a password matches the mock verifier")
	}
}

func TestCheckerCache(t *testing.T) {
	now := time.Unix(0, 0)
	c := NewChecker(func() time.Time { return now })
	v, _ := NewVerifier("secret")
	if !c.Check(v, "secret") || c.Check(v, "wrong") {
		t.Fatal("correct and wrong passwords are not distinguished")
	}
	k := c.hash(v, "secret")
	if !c.remembered(k) || c.remembered(c.hash(v, "wrong")) {
		t.Error("only correct passwords may be cached")
	}
	w, _ := NewVerifier("other")
	if c.Check(w, "secret") {
		t.Error("the old password was accepted after a change")
	}
	if !c.Cached(v, "secret") || c.Cached(v, "wrong") {
		t.Error("Cached must be true only for the correct password")
	}
	now = now.Add(CacheTime)
	if c.remembered(k) {
		t.Error("the cache entry did not expire")
	}
	c.Check(v, "secret")
	c.Clear()
	if c.remembered(k) {
		t.Error("not forgotten")
	}
	c.known = map[[32]byte]time.Time{}
	for i := range maxCached + 5 {
		c.remember([32]byte{byte(i), byte(i >> 8)})
	}
	if len(c.known) > maxCached {
		t.Errorf("%d remembered", len(c.known))
	}
}

type store map[string]Account

func (s store) Account(user string) (Account, bool) { a, ok := s[user]; return a, ok }
func (s store) Superuser(p *Principal) bool         { return p.Trusted || !p.External && s[p.User].Admin }
func (s store) MayMonitor(p *Principal) bool        { return s.Superuser(p) }
func (store) Disabled(string) bool                  { return false }

func TestGate(t *testing.T) {
	v, _ := NewVerifier("secret")
	accounts := store{"ann": {Verifier: v, Admin: false}, "root": {Verifier: v, Admin: true}}
	who := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Write([]byte(User(r.Context()))) })
	ask := func(admins, open bool, change func(*http.Request)) *httptest.ResponseRecorder {
		r := httptest.NewRequest("GET", "http://127.0.0.1:9000/", nil)
		r.RemoteAddr = "127.0.0.1:5555"
		change(r)
		rec := httptest.NewRecorder()
		gate := NewGate(accounts, "cluster secret", func() bool { return open })
		h := gate.Users(who)
		if admins {
			h = gate.Admins(who)
		}
		h.ServeHTTP(rec, r)
		return rec
	}
	f := func(name string, open bool, status int, user string, change func(*http.Request)) {
		t.Helper()
		rec := ask(false, open, change)
		if rec.Code != status || status == 200 && rec.Body.String() != user {
			t.Errorf("%s: %d %s", name, rec.Code, rec.Body)
		}
		if status == 401 && rec.Header().Get("WWW-Authenticate") == "" {
			t.Errorf("%s: no challenge", name)
		}
	}
	admin := func(name string, open bool, status int, change func(*http.Request)) {
		t.Helper()
		if rec := ask(true, open, change); rec.Code != status {
			t.Errorf("for administrators, %s: %d %s", name, rec.Code, rec.Body)
		}
	}
	nothing := func(*http.Request) {}
	login := func(user, password string) func(*http.Request) {
		return func(r *http.Request) { r.SetBasicAuth(user, password) }
	}
	bearer := func(token string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
	}
	admin("nobody", false, 401, nothing)
	admin("a reader", false, 403, login("ann", "secret"))
	admin("an administrator", false, 200, login("root", "secret"))
	admin("open", true, 200, nothing)
	admin("open, a reader", true, 403, login("ann", "secret"))
	admin("a role", false, 200, bearer("cluster secret"))
	admin("no role", false, 401, bearer("guessed"))
	admin("no token", true, 401, bearer(""))
	f("right", false, 200, "ann", login("ann", "secret"))
	f("wrong", false, 401, "", login("ann", "x"))
	f("unknown", false, 401, "", login("bob", "secret"))
	f("none", false, 401, "", nothing)
	f("open", true, 200, LoopbackUser, nothing)
	f("open, wrong", true, 401, "", login("ann", "x"))
	f("open, from afar", true, 401, "", func(r *http.Request) { r.RemoteAddr = "10.0.0.1:5" })
	f("open, rebound", true, 401, "", func(r *http.Request) { r.Host = "evil.example:9000" })
	f("open, foreign page", true, 401, "", func(r *http.Request) { r.Header.Set("Origin", "https://evil.example") })
	f("open, another port's page", true, 401, "", func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "same-site") })
	f("open, null origin", true, 401, "", func(r *http.Request) { r.Header.Set("Origin", "null") })
	f("open, own page", true, 200, LoopbackUser, func(r *http.Request) { r.Header.Set("Origin", "http://127.0.0.1:9000") })
	f("open, proxied", true, 401, "", func(r *http.Request) { r.Header.Set("X-Forwarded-For", "10.0.0.1") })
	f("open, IPv6", true, 200, LoopbackUser, func(r *http.Request) { r.RemoteAddr, r.Host = "[::1]:5", "[::1]:9000" })
}

// A throttled client must not learn from the password cache that a guess is right.
func TestCacheDoesNotBypassThrottle(t *testing.T) {
	v, _ := NewVerifier("secret")
	gate := NewGate(store{"ann": {Verifier: v}}, "cluster secret", func() bool { return false })
	gate.throttle.now = func() time.Time { return time.Unix(1000, 0) }
	own, guesser := Client{Addr: "10.0.0.1:1"}, Client{Addr: "10.0.0.2:1"}
	if _, err := gate.password(t.Context(), own, "ann", "secret"); err != nil {
		t.Fatal(err)
	}
	gate.throttle.add(gate.throttle.key("", network(guesser.Addr)), time.Minute)
	for _, guess := range []string{"wrong", "secret"} {
		if _, err := gate.password(t.Context(), guesser, "ann", guess); !errors.Is(err, ErrTooManyFailures) {
			t.Errorf("guess %q: %v", guess, err)
		}
	}
	if _, err := gate.password(t.Context(), own, "ann", "secret"); err != nil {
		t.Errorf("from the user's own address: %v", err)
	}
}

func TestIsLoopback(t *testing.T) {
	for addr, want := range map[string]bool{"127.0.0.1:1": true, "localhost:1": true, "[::1]:1": true, ":1": false,
		"0.0.0.0:1": false, "10.0.0.1:1": false, "": false, "127.0.0.1": false} {
		if IsLoopback(addr) != want {
			t.Errorf("%q: %v", addr, !want)
		}
	}
}

func TestRequireOwnHost(t *testing.T) {
	f := func(peer, host string, want int) {
		t.Helper()
		r := httptest.NewRequest("GET", "/metrics", nil)
		r.RemoteAddr, r.Host = peer, host
		rec := httptest.NewRecorder()
		RequireOwnHost(http.NotFoundHandler()).ServeHTTP(rec, r)
		if rec.Code != want {
			t.Errorf("from %s for %s: %d, want %d", peer, host, rec.Code, want)
		}
	}
	f("127.0.0.1:5", "127.0.0.1:9000", 404)
	f("127.0.0.1:5", "localhost:9000", 404)
	f("[::1]:5", "[::1]:9000", 404)
	f("127.0.0.1:5", ownHost()+":9000", 404)
	f("127.0.0.1:5", "evil.example:9000", 403)
	f("127.0.0.1:5", "", 403)
	f("10.0.0.7:5", "broker-0.alluvium.svc:8099", 404)
}

func TestClusterSecret(t *testing.T) {
	f := func(name, secret, token string, ok bool) {
		t.Helper()
		md, err := ClusterToken(token).GetRequestMetadata(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		ctx := metadata.NewIncomingContext(context.Background(), metadata.New(md))
		if err := checkCall(ctx, secret); (err == nil) != ok {
			t.Errorf("%s: %v", name, err)
		}
	}
	f("right", "s", "s", true)
	f("wrong", "s", "t", false)
	f("none", "s", "", false)
	f("no secret at all", "", "", false)
}
