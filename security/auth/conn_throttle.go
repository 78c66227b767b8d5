package auth

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// AnonymousUser is the name under which requests without a login are throttled and charged. No role can have it.
const AnonymousUser = ":anonymous"

const (
	// freeRequestBytes is how much of a request is read without waiting. That is enough for a health probe, and for
	// the header that names the user. A load balancer sends the requests of many users over one connection.
	freeRequestBytes = 16 << 10
	// minReadBytes is what even the shortest read counts as.
	minReadBytes = 512
)

// connThrottle makes a connection wait while the process is overloaded; see resource.Throttle. Unlike a handler, it
// also covers the work of the HTTP server itself, such as discarding a body, and the routes that need no login.
type connThrottle struct {
	// current is the throttle of the latest login. It is nil for an administrator.
	current  atomic.Pointer[resource.Throttle]
	received atomic.Int64 // bytes since the last write
	wait     func(*resource.Throttle)
	open     context.Context // no wait outlasts it

	mu     sync.Mutex      // guards the fields below
	ctx    context.Context // of the waits; see setDeadline
	cancel context.CancelFunc
}

func newConnThrottle(open context.Context) *connThrottle {
	t := &connThrottle{open: open}
	t.wait = t.awaitAdmission
	t.ctx, t.cancel = context.WithCancel(open)
	t.setUser(AnonymousUser)
	return t
}

// setUser sets the user who is responsible for the connection from now on. The user "" never waits.
func (t *connThrottle) setUser(user string) {
	if user == "" {
		t.current.Store(nil)
	} else if old := t.current.Load(); old == nil || old.User != user {
		t.current.Store(&resource.Throttle{User: user})
	}
}

// afterRead is called when n bytes have been received.
func (t *connThrottle) afterRead(n int) {
	if throttle := t.current.Load(); throttle != nil && n > 0 && t.received.Add(int64(max(n, minReadBytes))) > freeRequestBytes {
		t.wait(throttle)
	}
}

// afterWrite is called when a part of a response has been sent. An anonymous connection has only one request.
func (t *connThrottle) afterWrite() {
	if throttle := t.current.Load(); throttle != nil && throttle.User != AnonymousUser {
		t.received.Store(0)
		t.wait(throttle)
	}
}

func (t *connThrottle) awaitAdmission(throttle *resource.Throttle) {
	t.mu.Lock()
	ctx := t.ctx
	t.mu.Unlock()
	_ = throttle.Admit(ctx) // the next read or write reports why the wait has ended
}

// setDeadline limits throttling to the deadline, or removes the limit if the deadline is zero. It also wakes the
// current waiters, so that a request that was aborted to reclaim its memory leaves the queue.
func (t *connThrottle) setDeadline(deadline time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, had := t.ctx.Deadline(); !had && deadline.IsZero() {
		return
	}
	if t.cancel(); deadline.IsZero() {
		t.ctx, t.cancel = context.WithCancel(t.open)
	} else {
		t.ctx, t.cancel = context.WithDeadline(t.open, deadline)
	}
}

// ThrottleHandshake wraps conn so that reads wait as those of an anonymous HTTP request do, until ctx ends or done is
// called. A TLS handshake that arrives in tiny records costs much more CPU time than it takes to send.
func ThrottleHandshake(ctx context.Context, conn net.Conn) (wrapped net.Conn, done func()) {
	t := newConnThrottle(ctx)
	return &throttledConn{conn, t}, func() {
		t.setUser("")
		t.cancel()
	}
}

type throttledConn struct {
	net.Conn
	throttle *connThrottle
}

// Read implements net.Conn.
func (c *throttledConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.throttle.afterRead(n)
	return n, err
}
