package auth

import (
	"net"
	"net/http/httptest"
	"testing"
)

func TestLinksHaveSharesOfTheirOwn(t *testing.T) {
	l := NewPreAuthLimiter(10)
	l.users = newConnectionCounts(20<<20, 1<<20)
	open := func(creator, link string) (user string, ok bool) {
		c, _ := net.Pipe()
		pc := l.newConn(c)
		t.Cleanup(func() { pc.Close() })
		r, ok := AdmitLink(httptest.NewRequestWithContext(ConnContext(t.Context(), pc), "GET", "/", nil), &Principal{User: creator}, link)
		if LoginOf(r.Context()) != nil {
			t.Error("a link has logged in")
		}
		return ResourceUser(r.Context()), ok
	}
	for i := range 10 {
		if _, ok := open("ann", "sales"); !ok || l.Len() != 0 {
			t.Fatalf("connection %d: admitted is %t, and %d connections are pending", i, ok, l.Len())
		}
	}
	if _, ok := open("ann", "sales"); ok {
		t.Error("one link has more than half of the connections")
	}
	seen := map[string]bool{"": true, "ann": true, "bob": true}
	for _, other := range [][2]string{{"ann", "costs"}, {"ann", "stock"}, {"bob", "costs"}} {
		user, ok := open(other[0], other[1])
		if !ok || seen[user] {
			t.Errorf("%v: admitted is %t, as %q", other, ok, user)
		}
		seen[user] = true
	}
}
