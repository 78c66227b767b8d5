package auth

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func isClosed(c net.Conn) bool {
	c.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err := c.Read(make([]byte, 1))
	return err == io.EOF || err == io.ErrClosedPipe
}

func TestPreAuthLimiterEvictsOldest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewPreAuthLimiter(2)
		var ends []net.Conn
		var seats []*Slot
		for range 4 {
			a, b := net.Pipe()
			defer a.Close()
			defer b.Close()
			ends = append(ends, a)
			seats = append(seats, l.Acquire(b))
		}
		for i, want := range []bool{true, true, false, false} {
			if isClosed(ends[i]) != want {
				t.Errorf("connection %d: closed %v", i, !want)
			}
		}
		seats[2].Release()
		seats[2].Release()
		if l.Len() != 1 {
			t.Errorf("%d are left, not 1", l.Len())
		}
		time.Sleep(PreAuthTimeout)
		synctest.Wait()
		if isClosed(ends[2]) || !isClosed(ends[3]) || l.Len() != 0 {
			t.Error("the timeout must close exactly the unauthenticated connections")
		}
		seats[3].Release()
	})
}

// caller is a fake connection with a given remote address.
type caller struct {
	net.Conn
	from string
}

func (c caller) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.from), Port: 1} }

// When one address floods the listener, its connections evict each other, starting with those that
// have sent nothing.
func TestPreAuthLimiterIsFair(t *testing.T) {
	l := NewPreAuthLimiter(3)
	enter := func(from string) (*Slot, net.Conn) {
		a, b := net.Pipe()
		t.Cleanup(func() { a.Close(); b.Close() })
		return l.Acquire(caller{b, from}), a
	}
	user, _ := enter("10.0.0.1")
	speaker, _ := enter("10.0.0.2")
	speaker.MarkActive()
	for range 100 {
		enter("10.0.0.2")
	}
	if !user.Release() {
		t.Error("a connection from another address was evicted")
	}
	if !speaker.Release() {
		t.Error("idle connections evicted an active one")
	}
	if n := len(l.from); n != 1 || l.Len() != 1 {
		t.Errorf("%d addresses and %d slots remain", n, l.Len())
	}
}

// Silent connections do not block logins, and authenticated connections stay open.
func TestPreAuthLimiterOverHTTP(t *testing.T) {
	v, _ := NewVerifier("secret")
	gate := NewGate(store{"ann": {Verifier: v, Admin: false}}, "s", func() bool { return false })
	mux := http.NewServeMux()
	mux.HandleFunc("/open", func(http.ResponseWriter, *http.Request) {})
	mux.Handle("/", gate.Users(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	srv := httptest.NewUnstartedServer(CloseUnauthenticated(mux))
	srv.Config.ConnContext = ConnContext
	lobby := NewPreAuthLimiter(8)
	srv.Listener = lobby.Listener(srv.Listener)
	srv.Start()
	defer srv.Close()
	for range 50 {
		c, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	f := func(path, user string, status int, closes bool) {
		t.Helper()
		req, _ := http.NewRequest("GET", srv.URL+path, nil)
		if user != "" {
			req.SetBasicAuth(user, "secret")
		}
		res, err := srv.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, res.Body)
		res.Body.Close()
		if res.StatusCode != status || res.Close != closes {
			t.Errorf("%s as %q: %d, closes %v", path, user, res.StatusCode, res.Close)
		}
	}
	f("/open", "", 200, true)
	f("/", "", 401, true)
	f("/", "bob", 401, true)
	f("/", "ann", 200, false)
	f("/open", "", 200, false) // reuses the authenticated connection, which stays open
	if n := lobby.Len(); n > 8 {
		t.Errorf("%d unauthenticated connections with a limit of 8", n)
	}
}

func TestConnectionsPerUser(t *testing.T) {
	limiter := NewPreAuthLimiter(1)
	limiter.users.limit = 4
	f := func(user string, want bool) net.Conn {
		t.Helper()
		c, _ := net.Pipe()
		pc := limiter.newConn(c)
		t.Cleanup(func() { pc.Close() })
		if got := pc.admit(connectionOwner{user: user}); got != want {
			t.Errorf("%s is admitted: %v", user, got)
		}
		return pc
	}
	first, second := f("ann", true), f("ann", true)
	f("ann", false)
	f("bob", true)
	first.Close()
	f("ann", true)
	for range 3 {
		f("", true)
	}
	f("cy", true)
	f("di", true)
	if !isClosed(second) {
		t.Error("the oldest connection of the user with the most was not displaced")
	}
}
