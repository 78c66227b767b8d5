// Package memnet is an in-memory replacement for loopback TCP in tests.
//
// A goroutine that waits on a real socket keeps the clock of a synctest bubble from advancing; one
// that waits on a memnet connection does not. Addresses are unique within the process and are not
// taken by other processes, so a test can stop a node and restart it at the same address.
// Both ends of a connection must be in the same bubble, or both outside of any.
package memnet

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// Ports below firstPort are never assigned, so tests can use them as unreachable addresses.
const (
	firstPort = 20000
	numPorts  = 1<<16 - firstPort
)

var (
	registryMu sync.Mutex // guards the variables below
	listeners  = map[string]*listener{}
	assigned   int // number of ports handed out
)

func loopback(port int) *net.TCPAddr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port} }

// Listen returns a listener at an unused address of 127.0.0.1.
func Listen() net.Listener {
	registryMu.Lock()
	defer registryMu.Unlock()
	for {
		addr := loopback(firstPort + assigned%numPorts)
		if assigned++; listeners[addr.String()] == nil {
			return register(addr)
		}
	}
}

// ListenAt listens again at the address of a closed listener. It panics if the address is in use.
func ListenAt(addr string) net.Listener {
	registryMu.Lock()
	defer registryMu.Unlock()
	if listeners[addr] != nil {
		panic("memnet: address already in use: " + addr)
	}
	return register(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr)))
}

// register creates a listener. The caller holds registryMu.
func register(addr *net.TCPAddr) *listener {
	l := &listener{addr: addr, changed: sync.NewCond(&registryMu)}
	listeners[addr.String()] = l
	return l
}

// Dial connects to a listener without blocking. If nothing listens at addr, the error is a
// *net.OpError that wraps syscall.ECONNREFUSED, as for TCP.
func Dial(_ context.Context, addr string) (net.Conn, error) {
	registryMu.Lock()
	defer registryMu.Unlock()
	l := listeners[addr]
	if l == nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	client, server := newConnPair(loopback(firstPort-1), l.addr)
	l.backlog = append(l.backlog, server)
	l.changed.Signal()
	return client, nil
}

// Pipe returns the two ends of a connection between the addresses a and b. Unlike those of
// net.Pipe, its writes never block.
func Pipe(a, b net.Addr) (net.Conn, net.Conn) { return newConnPair(a, b) }

func newConnPair(a, b net.Addr) (*conn, *conn) {
	up, down := newPipe(), newPipe()
	return &conn{in: down, out: up, local: a, remote: b}, &conn{in: up, out: down, local: b, remote: a}
}

// DialContext is Dial with the signature of net.Dialer.DialContext.
func DialContext(ctx context.Context, _, addr string) (net.Conn, error) { return Dial(ctx, addr) }

// listener implements net.Listener. registryMu guards its fields.
type listener struct {
	addr    *net.TCPAddr
	changed *sync.Cond
	backlog []*conn
	closed  bool
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	registryMu.Lock()
	defer registryMu.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, net.ErrClosed
		}
		l.changed.Wait()
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	registryMu.Lock()
	defer registryMu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	delete(listeners, l.addr.String())
	for _, c := range l.backlog {
		c.Close()
	}
	l.backlog, l.closed = nil, true
	l.changed.Broadcast()
	return nil
}

// pipe is one direction of a connection. Its buffer is unbounded, so writes never block.
type pipe struct {
	mu                          sync.Mutex
	changed                     sync.Cond
	buf                         bytes.Buffer
	readerClosed, writerClosed  bool
	readDeadline, writeDeadline time.Time
}

func newPipe() *pipe {
	p := &pipe{}
	p.changed.L = &p.mu
	return p
}

// update changes the pipe under its lock and wakes blocked readers.
func (p *pipe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}

// wait blocks until the pipe changes or its read deadline passes. The caller holds mu.
func (p *pipe) wait() {
	if !p.readDeadline.IsZero() {
		timer := time.AfterFunc(time.Until(p.readDeadline), func() { p.update(func() {}) })
		defer timer.Stop()
	}
	p.changed.Wait()
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// conn implements net.Conn.
type conn struct {
	in, out       *pipe
	local, remote net.Addr
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

func (c *conn) Read(b []byte) (int, error) {
	p := c.in
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; ; p.wait() {
		switch {
		case p.readerClosed:
			return 0, c.opError("read", net.ErrClosed)
		case expired(p.readDeadline):
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		case p.buf.Len() > 0 || len(b) == 0:
			return p.buf.Read(b)
		case p.writerClosed:
			return 0, io.EOF
		}
	}
}

func (c *conn) Write(b []byte) (int, error) {
	p := c.out
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.writerClosed:
		return 0, c.opError("write", net.ErrClosed)
	case expired(p.writeDeadline):
		return 0, c.opError("write", os.ErrDeadlineExceeded)
	case p.readerClosed:
		return 0, c.opError("write", syscall.EPIPE)
	}
	p.changed.Broadcast()
	return p.buf.Write(b)
}

func (c *conn) Close() error {
	c.in.update(func() { c.in.readerClosed = true })
	c.out.update(func() { c.out.writerClosed = true })
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.update(func() { c.in.readDeadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.update(func() { c.out.writeDeadline = t })
	return nil
}
