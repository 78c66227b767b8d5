package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Roles wraps the listener of an internal port with mutual TLS.
func (t *TLS) Roles(l net.Listener) net.Listener {
	if t.role == nil {
		return l
	}
	x := &listener{Listener: l, conf: t.forRoles()}
	if t.Required() {
		x.reject = func(from net.Addr) {
			t.warn("rejected plaintext connection: the peer needs --cluster-certs with --cluster-tls=prefer or require", "remote", from.String())
		}
	}
	return x
}

// HTTP wraps an HTTP listener, whose server must use ConnContext and Guard. It always accepts
// plaintext so that Guard can return a helpful error.
func (t *TLS) HTTP(l net.Listener) net.Listener {
	if !t.Offered() {
		return l
	}
	return &listener{Listener: l, conf: t.ForClients(nil)}
}

type listener struct {
	net.Listener
	conf *tls.Config
	// reject, if set, is called for plaintext connections, which then fail.
	reject func(from net.Addr)
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: c, from: l}, nil
}

// Conn detects TLS on its first Read or Write, so a silent client does not block Accept.
type Conn struct {
	net.Conn
	from *listener

	once   sync.Once // runs the TLS detection, which sets the fields below
	stream io.ReadWriter
	err    error
	tls    *tls.Conn
	secure atomic.Bool // true once the tls field is set
}

// NetConn returns the connection as it was accepted.
func (c *Conn) NetConn() net.Conn { return c.Conn }

var errPlain = errors.New("the connection is not encrypted, but TLS is required")

// A ClientHello starts with the record type, version 3.x, a length and the message type. Checking
// one byte is not enough, because Raft connections start with random bytes.
const (
	recordHandshake = 0x16
	helloBytes      = 6
)

func isHello(b []byte) bool { return len(b) == helloBytes && b[1] == 3 && b[2] <= 4 && b[5] == 1 }

func (c *Conn) detectTLS() {
	head := make([]byte, 1, helloBytes)
	if _, c.err = io.ReadFull(c.Conn, head); c.err == nil && head[0] == recordHandshake {
		head = head[:helloBytes]
		_, c.err = io.ReadFull(c.Conn, head[1:])
	}
	if c.err != nil {
		return
	}
	again := &replayConn{c.Conn, *bytes.NewReader(head)}
	switch {
	case isHello(head):
		server := Server(again, c.from.conf)
		c.tls = server.Conn
		c.secure.Store(true)
		c.stream, c.err = server, server.Accept(context.Background())
	case c.from.reject != nil:
		c.from.reject(c.RemoteAddr())
		c.err = errPlain
	default:
		c.stream = again
	}
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if c.once.Do(c.detectTLS); c.err != nil {
		// Wrap the error as a network read error, so that the server closes the connection without
		// sending a response.
		return 0, &net.OpError{Op: "read", Net: "tcp", Addr: c.RemoteAddr(), Err: c.err}
	}
	return c.stream.Read(p)
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	if c.once.Do(c.detectTLS); c.err != nil {
		return 0, c.err
	}
	return c.stream.Write(p)
}

// closeTimeout bounds the write of close_notify, which defaults to 5 s.
const closeTimeout = 100 * time.Millisecond

// Close implements net.Conn.
func (c *Conn) Close() error {
	if !c.secure.Load() {
		return c.Conn.Close()
	}
	defer time.AfterFunc(closeTimeout, func() { c.Conn.Close() }).Stop()
	return c.tls.Close()
}

// replayConn is a connection that first replays the bytes that were consumed to detect TLS.
type replayConn struct {
	net.Conn
	head bytes.Reader
}

// Read implements net.Conn.
func (r *replayConn) Read(p []byte) (int, error) {
	if r.head.Len() > 0 {
		return r.head.Read(p)
	}
	return r.Conn.Read(p)
}

type connKey struct{}

// ConnContext exposes a connection to Guard, unwrapping it through NetConn methods.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	for {
		switch x := c.(type) {
		case *Conn:
			return context.WithValue(ctx, connKey{}, x)
		case interface{ NetConn() net.Conn }:
			c = x.NetConn()
		default:
			return ctx
		}
	}
}

// Guard sets Request.TLS and rejects plaintext if TLS is required. Liveness and readiness probes
// are exempt: they carry no credentials and rarely trust the cluster CA.
func (t *TLS) Guard(next http.Handler) http.Handler {
	if !t.Offered() {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, _ := r.Context().Value(connKey{}).(*Conn); c != nil && c.secure.Load() {
			state := c.tls.ConnectionState()
			r = r.WithContext(r.Context())
			r.TLS = &state
		} else if t.Required() && r.URL.Path != "/health/liveness" && r.URL.Path != "/health/readiness" {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Connection", "close")
			w.WriteHeader(http.StatusBadRequest)
			io.WriteString(w, `{"code":400,"error":"this port requires TLS: use https://"}`) // an error means that the client is gone
			return
		}
		next.ServeHTTP(w, r)
	})
}
