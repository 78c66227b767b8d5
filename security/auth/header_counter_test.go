package auth

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestHeaderLinesAreLimited(t *testing.T) {
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			t.Error(err)
		}
	}))
	srv.Listener, srv.Config.ConnContext = NewPreAuthLimiter(0).Listener(srv.Listener), ConnContext
	LimitHeaders(srv.Config)
	srv.Start()
	defer srv.Close()
	// The requests share a connection, and the lines of their bodies do not count.
	for _, lines := range []int{0, 0, 90, 90, 110, 5000} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, srv.URL, strings.NewReader(strings.Repeat("\n", 50_000)))
		if err != nil {
			t.Fatal(err)
		}
		for i := range lines {
			r.Header.Set(fmt.Sprint("Header-", i), "value")
		}
		res, err := srv.Client().Do(r)
		if err == nil {
			res.Body.Close()
		}
		if served := err == nil && res.StatusCode == http.StatusOK; served != (lines < maxHeaderLines) {
			t.Errorf("%d lines: served is %t, error %v", lines, served, err)
		}
	}
}

// The server keeps a request's header until it has discarded the body, which the client may never send.
func TestLargeHeadersShareALimit(t *testing.T) {
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		admitConn(w, r, &Login{Principal: &Principal{User: r.URL.Path}})
		http.NewResponseController(w).EnableFullDuplex()
		w.Header().Set("Content-Length", "0")
		w.(http.Flusher).Flush()
		io.Copy(io.Discard, r.Body)
	}))
	srv.Listener, srv.Config.ConnContext = NewPreAuthLimiter(0).Listener(srv.Listener), ConnContext
	LimitHeaders(srv.Config)
	srv.Start()
	defer srv.Close()
	send := func(c net.Conn, user string, headerBytes, missingBytes int) (served bool) {
		fmt.Fprintf(c, "POST /%s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\nPadding: %s\r\n\r\n", user, missingBytes, strings.Repeat("a", headerBytes))
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
	}
	login := func(user string) net.Conn {
		c, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		if !send(c, user, 0, 0) {
			t.Fatalf("a small request of %s was refused", user)
		}
		return c
	}
	const large, tooMany = 250_000, 40 // the test server allows longer headers than MaxHeaderBytes
	for i, c := 0, login("guest"); i < tooMany; i++ {
		if !send(c, "guest", large, 0) {
			t.Fatalf("request %d was refused, although the earlier ones have ended", i)
		}
	}
	var stuck []net.Conn
	for c := login("guest"); len(stuck) < tooMany && send(c, "guest", large, 1); c = login("guest") {
		stuck = append(stuck, c)
	}
	if len(stuck) == tooMany {
		t.Errorf("one user has %d large headers in memory", len(stuck))
	}
	if !send(login("customer"), "customer", large, 0) {
		t.Error("another user's request was refused")
	}
	for _, c := range stuck {
		c.Close()
	}
	testutil.Eventually(t, func() error {
		if !send(login("guest"), "guest", large, 0) {
			return errors.New("closed connections still count")
		}
		return nil
	})
}

// A bufio.Reader takes a read error for the end of a line, and then reads on. It must not get a header with a gap.
func TestRefusedHeaderStaysRefused(t *testing.T) {
	client, server := net.Pipe()
	defer client.Close()
	limiter := NewPreAuthLimiter(0)
	pc := limiter.newConn(server)
	defer pc.Close()
	pc.header.counting.Store(true)
	go client.Write(make([]byte, 4*freeHeaderBytes))
	limiter.pendingHeaders.Take("", sharedHeaderBytes)
	for range 2 {
		if _, err := pc.Read(make([]byte, 2*freeHeaderBytes)); !errors.Is(err, errTooManyLargeHeaders) {
			t.Errorf("got %v, want a refusal", err)
		}
		limiter.pendingHeaders.Release("", sharedHeaderBytes/2)
	}
}

func TestAnonymousHeadersLeaveRoomForUsers(t *testing.T) {
	limiter := NewPreAuthLimiter(0)
	charge := func(from, user string) bool {
		pc := &pendingConn{slot: &Slot{limiter: limiter, from: from}}
		if user != "" {
			pc.slot.counted = &countedConn{owner: connectionOwner{user: user}}
		}
		pc.header.counting.Store(true)
		return pc.chargeHeader(MaxHeaderBytes)
	}
	for address := range 20 {
		for charge(fmt.Sprint(address), "") {
		}
	}
	if !charge("0", "customer") {
		t.Error("a user's request was refused")
	}
}
