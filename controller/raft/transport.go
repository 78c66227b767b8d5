package raft

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/security/auth"
)

// streamLayer is the Raft transport's connection layer. Each connection starts with mutual
// challenge-response authentication:
//
//	dialler → acceptor   nonce A
//	acceptor → dialler   nonce B, HMAC(secret, "acceptor", A, B)
//	dialler → acceptor   HMAC(secret, "dialler", A, B)
//
// A nonce also identifies its sender's cluster, if known, so that nodes of other clusters are
// rejected.
//
// Later traffic is protected only if the supplied listener and dialer use TLS.
type streamLayer struct {
	net.Listener
	advertise string
	secret    []byte
	cluster   func() string // returns the cluster ID, or "" if it is not known yet
	dial      dialFunc
	preAuth   *auth.PreAuthLimiter

	mu       sync.Mutex // guards accepted
	accepted map[net.Conn]struct{}
}

var _ raft.StreamLayer = (*streamLayer)(nil)

func newStreamLayer(l net.Listener, advertise, secret string, cluster func() string) *streamLayer {
	return &streamLayer{
		Listener:  l,
		advertise: advertise,
		secret:    []byte(secret),
		cluster:   cluster,
		dial:      dialTCP,
		preAuth:   auth.NewPreAuthLimiter(maxHandshakes),
		accepted:  map[net.Conn]struct{}{},
	}
}

const (
	handshakeTimeout = 5 * time.Second
	// maxHandshakes limits unauthenticated connections. hashicorp/raft gives each of them a buffer of 256 KiB, and a
	// controller has only a few peers.
	maxHandshakes = 64
)

var (
	errHandshake = errors.New("the peer controller has a different cluster secret, or runs an incompatible build")
	errCluster   = errors.New("the peer controller belongs to another cluster")
)

// Addr returns the address that the other nodes dial.
func (s *streamLayer) Addr() net.Addr { return address(s.advertise) }

// address is a string that implements net.Addr.
type address string

// Network implements net.Addr.
func (address) Network() string { return "tcp" }

// String implements net.Addr.
func (a address) String() string { return string(a) }

func dialTCP(addr string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", addr, timeout)
}

// Dial implements raft.StreamLayer.
func (s *streamLayer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	c, err := s.dial(string(addr), timeout)
	if err != nil {
		return nil, err
	}
	if err := withDeadline(c, s.dialHandshake); err != nil {
		c.Close()
		return nil, fmt.Errorf("controller at %s: %w", addr, err)
	}
	return c, nil
}

// Accept implements net.Listener. The first Read performs the handshake, so that a slow client
// cannot block the accept loop.
func (s *streamLayer) Accept() (net.Conn, error) {
	c, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted[c] = struct{}{}
	return &acceptedConn{Conn: c, layer: s, preAuthSlot: s.preAuth.Acquire(c)}, nil
}

// closeAccepted closes the accepted connections, which hashicorp/raft leaves open at shutdown. The
// caller must close the listener first.
func (s *streamLayer) closeAccepted() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.accepted {
		c.Close()
	}
}

func (s *streamLayer) untrack(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.accepted, c)
}

// acceptedConn authenticates its peer on the first Read. Until then it counts against the limit on
// unauthenticated connections.
type acceptedConn struct {
	net.Conn
	layer       *streamLayer
	preAuthSlot *auth.Slot
	once        sync.Once
	err         error
}

// Read implements net.Conn.
func (c *acceptedConn) Read(p []byte) (int, error) {
	c.once.Do(func() {
		if withDeadline(c.Conn, c.layer.acceptHandshake) != nil {
			c.err = io.EOF // report a failed handshake as EOF, which hashicorp/raft does not log
		}
		c.preAuthSlot.Release()
	})
	if c.err != nil {
		return 0, c.err
	}
	return c.Conn.Read(p)
}

// Close implements net.Conn.
func (c *acceptedConn) Close() error {
	c.layer.untrack(c.Conn)
	c.preAuthSlot.Release()
	return c.Conn.Close()
}

func withDeadline(c net.Conn, f func(net.Conn) error) error {
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	if err := f(c); err != nil {
		return err
	}
	return c.SetDeadline(time.Time{})
}

const nonceBytes = 32

func (s *streamLayer) dialHandshake(c net.Conn) error {
	a := s.newNonce()
	if _, err := c.Write(a); err != nil {
		return err
	}
	answer := make([]byte, nonceBytes+sha256.Size)
	if _, err := io.ReadFull(c, answer); err != nil {
		return fmt.Errorf("%w: %w", errHandshake, err)
	}
	b := answer[:nonceBytes]
	if !hmac.Equal(answer[nonceBytes:], s.proof("acceptor", a, b)) {
		return errHandshake
	}
	if s.foreign(b) {
		return errCluster
	}
	_, err := c.Write(s.proof("dialler", a, b))
	return err
}

func (s *streamLayer) acceptHandshake(c net.Conn) error {
	a := make([]byte, nonceBytes)
	if _, err := io.ReadFull(c, a); err != nil {
		return err
	}
	b := s.newNonce()
	if _, err := c.Write(append(b, s.proof("acceptor", a, b)...)); err != nil {
		return err
	}
	if s.foreign(a) {
		return errCluster
	}
	proof := make([]byte, sha256.Size)
	if _, err := io.ReadFull(c, proof); err != nil {
		return err
	}
	if !hmac.Equal(proof, s.proof("dialler", a, b)) {
		return errHandshake
	}
	return nil
}

// A nonce consists of nonceRandom random bytes, followed by a truncated MAC of the cluster ID.
const nonceRandom = 24

func (s *streamLayer) newNonce() []byte {
	n := make([]byte, nonceRandom, nonceBytes)
	rand.Read(n) // crypto/rand.Read never fails
	return append(n, s.clusterMAC(n, s.cluster())...)
}

func (s *streamLayer) clusterMAC(random []byte, cluster string) []byte {
	return s.proof("cluster "+cluster, random, nil)[:nonceBytes-nonceRandom]
}

// foreign reports whether a nonce comes from a different cluster.
func (s *streamLayer) foreign(n []byte) bool {
	random, mac := n[:nonceRandom], n[nonceRandom:]
	here := s.cluster()
	return here != "" && !hmac.Equal(mac, s.clusterMAC(random, "")) && !hmac.Equal(mac, s.clusterMAC(random, here))
}

// proof computes a MAC of two nonces. It covers the protocol version, so that a peer with another
// protocol fails the handshake.
func (s *streamLayer) proof(who string, a, b []byte) []byte {
	h := hmac.New(sha256.New, s.secret)
	h.Write([]byte("alluvium raft 2 " + who))
	h.Write(a)
	h.Write(b)
	return h.Sum(nil)
}
