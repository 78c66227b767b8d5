package auth

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
)

func TestWhoWaitsOnAConnection(t *testing.T) {
	conn, waited := newConnThrottle(), ""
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
