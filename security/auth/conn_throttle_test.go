package auth

import (
	"net"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
)

func TestWhoWaitsOnAConnection(t *testing.T) {
	conn, waited := newConnThrottle(t.Context()), ""
	conn.wait = func(throttle *resource.Throttle) { waited = throttle.User }
	f := func(what string, reads int, writes bool, want string) {
		t.Helper()
		waited = ""
		for range reads {
			conn.afterRead(1)
		}
		if writes {
			conn.afterWrite()
		}
		if waited != want {
			t.Errorf("%s: the waiting user is %q, want %q", what, waited, want)
		}
	}
	f("a health probe", 1, true, "")
	f("an anonymous body in tiny chunks", 100, false, AnonymousUser)
	conn.setUser("ann")
	f("a response", 0, true, "ann")
	f("the next header, which may be another user's", 1, false, "")
	conn.setUser("bob")
	f("a body in tiny chunks", 100, false, "bob")
	conn.setUser("")
	f("an administrator", 100, true, "")
}

func TestHandshakeIsThrottledUntilItEnds(t *testing.T) {
	client, server := net.Pipe()
	defer client.Close()
	go func() { _, _ = client.Write(make([]byte, 200)) }()
	conn, done := ThrottleHandshake(t.Context(), server)
	waits := 0
	conn.(*throttledConn).throttle.wait = func(*resource.Throttle) { waits++ }
	read := func(bytes int) int {
		waits = 0
		for range bytes {
			if _, err := conn.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
		}
		return waits
	}
	first, later := read(10), read(90)
	done()
	if after := read(100); first != 0 || later == 0 || after != 0 {
		t.Errorf("waited %d times at first, %d times later and %d times after the handshake; want waits only later", first, later, after)
	}
}
