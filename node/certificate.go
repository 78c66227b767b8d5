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
	// renewLockTimeout is how long a broker waits for another one to write the certificate.
	renewLockTimeout = 10 * time.Second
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
	c.load()
	_, err := c.get(nil)
	return c, err
}

// get implements tls.Config.GetCertificate.
func (c *selfSignedCert) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.validFor(renewBefore) {
		return c.cert, nil
	}
	// If the certificate is still valid after a failure, the next connection retries the renewal.
	if err := c.renew(); err != nil && !c.validFor(0) {
		return nil, fmt.Errorf("could not set up the certificate for PostgreSQL connections: %w", err)
	}
	return c.cert, nil
}

func (c *selfSignedCert) validFor(d time.Duration) bool {
	return c.cert != nil && c.now().Add(d).Before(c.cert.Leaf.NotAfter)
}

// load adopts the stored certificate, unless it is missing or corrupt.
func (c *selfSignedCert) load() {
	if text, err := os.ReadFile(c.path); err == nil {
		if cert, err := parseCertificate(text); err == nil {
			c.cert = cert
		}
	}
}

// renew replaces the certificate. Of the brokers that share a directory, only the first issues one, so
// that all of them serve the certificate that clients find in the file.
func (c *selfSignedCert) renew() error {
	lock, err := os.OpenFile(c.path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	for start := time.Now(); flock(lock) != nil; time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > renewLockTimeout {
			return fmt.Errorf("could not lock %s", lock.Name())
		}
	}
	if c.load(); c.validFor(renewBefore) {
		return nil
	}
	text, err := c.issue()
	if err != nil {
		return err
	}
	if err := writeSecretFile(c.path, text); err != nil {
		return err
	}
	c.cert, err = parseCertificate(text)
	return err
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
