package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"net"
	"sync"

	"github.com/alluviumdb/alluvium/security/auth"
)

// Package crypto/tls buffers handshake messages of up to 256 KiB, even after the handshake, and a parsed message can take
// fifty times its size. That happens before any login, so these limits are all that bounds the memory.
const (
	// maxSilentBytes limits what a client can send without any plaintext coming of it. It exceeds the largest record.
	maxSilentBytes = 32 << 10
	// smallHandshakeBytes is enough for a hybrid post-quantum key exchange and a small client certificate. A larger
	// handshake takes one of maxLargeHandshakes slots, and evicts another if none is free.
	smallHandshakeBytes, maxLargeHandshakes = 4 << 10, 128
	// maxChainBytes limits the memory of a client's parsed certificates, which the connection keeps.
	maxChainBytes = 64 << 10
)

var (
	errLongMessage = errors.New("the client's TLS handshake is larger than 32 KiB")
	errLargeChain  = errors.New("the client's certificates are too large or have too many names")
)

// clientHandshakes and peerHandshakes limit the concurrent handshakes that exceed smallHandshakeBytes, on the client-facing
// and the internal ports. They are separate, so that a flood from clients does not keep the cluster's processes from connecting.
var clientHandshakes, peerHandshakes = sync.OnceValue(newHandshakeSlots), sync.OnceValue(newHandshakeSlots)

func newHandshakeSlots() *auth.PreAuthLimiter { return auth.NewPreAuthLimiter(maxLargeHandshakes) }

// ServerConn is the server's side of a TLS connection, which limits the memory that the client can make it use.
// Unlike those of a tls.Conn, its reads must not overlap.
type ServerConn struct {
	*tls.Conn
	raw   *meteredConn
	large *auth.PreAuthLimiter
}

// Server is like tls.Server. The caller must call Accept before any other method except Close.
func Server(conn net.Conn, conf *tls.Config) *ServerConn {
	raw := &meteredConn{Conn: conn}
	if conf.ClientAuth == tls.RequireAnyClientCert { // see forRoles
		return &ServerConn{tls.Server(raw, conf), raw, peerHandshakes()}
	}
	return &ServerConn{tls.Server(raw, conf), raw, clientHandshakes()}
}

// Accept performs the handshake.
func (c *ServerConn) Accept(ctx context.Context) error {
	tooLong := func() error { return errLongMessage }
	var slot *auth.Slot
	c.raw.allowed = smallHandshakeBytes
	c.raw.extend = func() error {
		slot = c.large.Acquire(c.raw.Conn)
		c.raw.allowed, c.raw.extend = maxSilentBytes-smallHandshakeBytes, tooLong
		return nil
	}
	err := c.HandshakeContext(ctx)
	if slot != nil {
		slot.Release()
	}
	c.raw.allowed, c.raw.extend = maxSilentBytes, tooLong
	return err
}

// Read implements net.Conn.
func (c *ServerConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.raw.allowed = maxSilentBytes
	}
	return n, err
}

// meteredConn is a connection that reads only as many bytes as it is allowed to.
type meteredConn struct {
	net.Conn
	allowed int
	extend  func() error // is called when allowed is 0, and must raise it or fail
}

// NetConn returns the connection as it was accepted.
func (c *meteredConn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn. It shortens a read instead of failing it, because TLS reads ahead.
func (c *meteredConn) Read(p []byte) (int, error) {
	if c.allowed == 0 {
		if err := c.extend(); err != nil {
			return 0, err
		}
	}
	n, err := c.Conn.Read(p[:min(len(p), c.allowed)])
	c.allowed -= n
	return n, err
}

// limitChain is a tls.Config.VerifyConnection hook that rejects client certificates which take too much memory.
func limitChain(s tls.ConnectionState) error {
	n := 0
	for _, c := range s.PeerCertificates {
		n += parsedBytes(c)
	}
	if n > maxChainBytes {
		return errLargeChain
	}
	return nil
}

// parsedBytes estimates the memory of a certificate, which is about 10 KiB for a typical one.
func parsedBytes(c *x509.Certificate) int {
	const fixedBytes, uriBytes = 1500, 150
	return fixedBytes + 2*len(c.Raw) + uriBytes*len(c.URIs) + elementBytes(c.Raw)
}

// elementBytes estimates the memory of the Go values for a sequence of DER elements. Extensions are nested in octet strings.
func elementBytes(der []byte) (n int) {
	const valueBytes, arcBytes = 48, 16
	for len(der) > 0 {
		var e asn1.RawValue
		var err error
		if der, err = asn1.Unmarshal(der, &e); err != nil {
			break // an octet string that is not DER
		}
		switch n += valueBytes; {
		case e.IsCompound || e.Tag == asn1.TagOctetString:
			n += elementBytes(e.Bytes)
		case e.Tag == asn1.TagOID:
			n += arcBytes * len(e.Bytes)
		}
	}
	return n
}
