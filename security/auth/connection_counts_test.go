package auth

import (
	"net"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// connect counts a busy connection of o, releases the one that it displaces, and reports whether there was room.
func connect(c *connectionCounts, o connectionOwner) bool {
	pc := &pendingConn{slot: &Slot{}}
	entry, displaced := c.take(pc, o)
	if pc.slot.counted = entry; displaced != nil {
		c.release(displaced.slot.counted)
	}
	return entry != nil
}

// fill opens as many busy connections as an owner can get.
func fill(c *connectionCounts, o connectionOwner) (n int) {
	for connect(c, o) {
		n++
	}
	return n
}

func subject(i int) connectionOwner {
	return connectionOwner{user: "app:partner:" + strconv.Itoa(i), role: "partner"}
}

func TestConnectionsFollowMemoryAndFiles(t *testing.T) {
	f := func(memory, files int64, want int) {
		t.Helper()
		if got := fill(newConnectionCounts(memory, files), connectionOwner{user: "ann"}); got != want {
			t.Errorf("%d MiB and %d files: %d connections, want %d", memory>>20, files, got, want)
		}
	}
	f(820<<20, 1<<20, 410)
	f(64<<30, 1<<20, 1000)
	f(64<<30, 1024, 128)
}

func TestBusyConnectionsAreSharedEqually(t *testing.T) {
	c := newConnectionCounts(120<<20, 1<<20)
	f := func(o connectionOwner, want int) {
		t.Helper()
		if got := fill(c, o); got != want || c.open.Len() > 120 {
			t.Errorf("%s gets %d of %d connections, want %d", o.user, got, c.open.Len(), want)
		}
	}
	f(subject(0), 60)
	f(subject(1), 60)
	f(subject(2), 40)
	for i := 3; i < 200; i++ {
		fill(c, subject(i))
	}
	f(subject(200), 0) // every other subject has only one
	f(connectionOwner{user: "ann"}, 60)
	f(connectionOwner{user: "bob"}, 40)
}

func TestIdleConnectionsMakeRoom(t *testing.T) {
	c := newConnectionCounts(120<<20, 1<<20)
	ann := connectionOwner{user: "ann"}
	fill(c, ann)
	for i := range 1000 {
		for range 2 {
			if !connect(c, subject(i)) {
				t.Fatalf("customer %d is locked out", i)
			}
		}
		for e := c.open.Back(); e.Value.(*countedConn).owner == subject(i); e = e.Prev() {
			e.Value.(*countedConn).conn.header.counting.Store(true)
		}
	}
	if c.open.Len() != 120 || c.byUser[ann] != 60 {
		t.Errorf("%d connections are open, and %d of 60 busy ones", c.open.Len(), c.byUser[ann])
	}
}

func TestDisplacedConnectionsCountUntilTheyEnd(t *testing.T) {
	c := newConnectionCounts(120<<20, 1<<20)
	for i := range 1000 {
		pc := &pendingConn{}
		pc.header.counting.Store(true)
		c.take(pc, subject(i))
	}
	if n := c.open.Len(); n > 140 {
		t.Errorf("%d connections are open", n)
	}
	if entry, _ := c.take(&pendingConn{}, connectionOwner{user: "ann"}); entry == nil {
		t.Error("displaced connections lock another user out")
	}
}

// The HTTP server stops reading from a connection during a request once the client has sent more data, so it does not
// notice that the connection has been closed.
func TestClosingAConnectionCancelsItsRequest(t *testing.T) {
	f := func(name string, end func(l *PreAuthLimiter, pc *pendingConn)) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			l := NewPreAuthLimiter(1)
			c, _ := net.Pipe()
			pc := l.newConn(c)
			defer pc.Close()
			ctx := ConnContext(t.Context(), pc)
			end(l, pc)
			if synctest.Wait(); ctx.Err() == nil {
				t.Errorf("the request continues after %s", name)
			}
		})
	}
	f("displacement", func(_ *PreAuthLimiter, pc *pendingConn) { pc.interrupt() })
	f("the timeout", func(*PreAuthLimiter, *pendingConn) { time.Sleep(PreAuthTimeout) })
	f("eviction", func(l *PreAuthLimiter, _ *pendingConn) {
		c, _ := net.Pipe()
		l.Acquire(c).Release()
	})
}
