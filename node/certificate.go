package node

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/security/certs"
)

const (
	// certificateFile holds the self-signed certificate and its private key.
	certificateFile = "tls.pem"
	certificateLife = 365 * 24 * time.Hour
	// renewBefore is how long before its expiry a certificate is renewed.
	renewBefore = 30 * 24 * time.Hour
)

// selfSignedCert serves clients that request TLS when no certificate is configured. It is persisted
// so that clients can pin it across restarts, and renewed before it expires. It is safe for
// concurrent use.
type selfSignedCert struct {
	path  string
	hosts []string
	now   func() time.Time

	mu   sync.Mutex
	cert *tls.Certificate
}

// openCertificate loads the certificate in dir, or issues one for hosts.
func openCertificate(dir string, hosts []string, now func() time.Time) (*selfSignedCert, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("could not create the certificate directory: %w", err)
	}
	c := &selfSignedCert{path: filepath.Join(dir, certificateFile), hosts: hosts, now: now}
	if kept, err := os.ReadFile(c.path); err == nil {
		c.cert, _ = parseCertificate(kept) // a corrupt certificate is replaced
	}
	_, err := c.get(nil)
	return c, err
}

// get implements tls.Config.GetCertificate.
func (c *selfSignedCert) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cert != nil && c.now().Before(c.cert.Leaf.NotAfter.Add(-renewBefore)) {
		return c.cert, nil
	}
	text, err := c.issue()
	if err == nil {
		err = writeSecretFile(c.path, text)
	}
	if err != nil {
		if c.cert != nil && c.now().Before(c.cert.Leaf.NotAfter) {
			return c.cert, nil // still valid; the next connection retries the renewal
		}
		return nil, fmt.Errorf("could not set up the certificate for PostgreSQL connections: %w", err)
	}
	c.cert, err = parseCertificate(text)
	return c.cert, err
}

func parseCertificate(text []byte) (*tls.Certificate, error) {
	cert, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, err
	}
	return &cert, nil
}

// issue returns a new certificate and its key in PEM.
func (c *selfSignedCert) issue() ([]byte, error) {
	now := c.now()
	t := &x509.Certificate{
		Subject:   pkix.Name{CommonName: c.hosts[0], Organization: []string{"Alluvium"}},
		NotBefore: now.Add(-time.Hour), NotAfter: now.Add(certificateLife), // allow for clock skew
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	certs.AddHosts(t, c.hosts)
	cert, key, err := certs.Sign(t, nil, nil)
	return append(cert, key...), err
}

// tlsConfig returns the TLS configuration of the PostgreSQL listener, or nil for none. A standalone
// process falls back to a self-signed certificate, because many clients request TLS by default.
func (n *Node) tlsConfig(l net.Listener) (*tls.Config, error) {
	dir := n.cfg.TLSDir
	if n.standalone {
		dir = n.cfg.DataDir
	}
	switch {
	case n.tls.Offered():
		return n.tls.ForClients(nil), nil
	case dir != "":
		c, err := openCertificate(dir, n.hostNames(l), time.Now)
		if err != nil {
			return nil, err
		}
		return n.tls.ForClients(c.get), nil
	case n.cfg.RequireTLS:
		return nil, errors.New("--require-tls needs a certificate: set --cluster-certs, --tls-dir, or both --tls-cert and --tls-key")
	}
	return nil, nil
}

// hostNames returns the subject alternative names of a self-signed certificate.
func (n *Node) hostNames(l net.Listener) []string {
	names := []string{n.host(l)}
	own, _ := os.Hostname() // empty on error
	for _, name := range []string{own, "localhost", "127.0.0.1", "::1"} {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
