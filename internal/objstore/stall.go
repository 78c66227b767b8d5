package objstore

import (
	"context"
	"net"
	"net/http"
	"time"
)

// stallTimeout is how long a request may make no progress. Without it, a hung store would block
// uploads forever and appear healthy.
const stallTimeout = 30 * time.Second

// withStallTimeout makes t's connections fail after limit without traffic. Total request time is
// unbounded.
func withStallTimeout(t *http.Transport, limit time.Duration) *http.Transport {
	dial := t.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &stallConn{c, limit}, nil
	}
	return t
}

// stallConn extends both deadlines on traffic in either direction, because a read is pending while
// the request is being sent.
type stallConn struct {
	net.Conn
	limit time.Duration
}

// Read implements net.Conn.
func (c *stallConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.SetDeadline(time.Now().Add(c.limit)) // fails only on a closed connection
	}
	return n, err
}

// Write implements net.Conn.
func (c *stallConn) Write(p []byte) (int, error) {
	c.SetDeadline(time.Now().Add(c.limit)) // fails only on a closed connection
	return c.Conn.Write(p)
}
