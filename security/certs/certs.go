// Package certs configures TLS for client listeners and mutual TLS between cluster processes
// (roles). It reloads changed certificates and can create a cluster CA.
package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/security/auth"
)

// RoleName is the DNS name that identifies a cluster process's certificate. Peers verify it instead
// of a host name, because they are equally trusted and their addresses change. User certificates
// from the same CA lack it, so internal ports reject them.
const RoleName = "role.alluvium.internal"

// File names in a certificate directory, as in Kubernetes TLS secrets.
const (
	CAFile   = "ca.crt"
	CertFile = "tls.crt"
	KeyFile  = "tls.key"
)

// Mode is a step in the migration from plaintext to TLS. Adjacent modes interoperate, which allows
// a rolling migration.
type Mode string

// The TLS modes, in the order in which a cluster passes through them to migrate from plaintext.
const (
	Allow   Mode = "allow"   // accept plaintext and TLS; dial in plaintext
	Prefer  Mode = "prefer"  // accept plaintext and TLS; dial with TLS
	Require Mode = "require" // accept and dial only TLS
)

// Config locates a process's certificates.
type Config struct {
	// Dir contains CAFile, CertFile and KeyFile; "" means plaintext between cluster processes.
	Dir string
	// Mode selects whether TLS between cluster processes is optional or mandatory. It may be set
	// only if Dir is, and defaults to Require.
	Mode Mode
	// Cert and Key override the certificate presented to clients.
	Cert, Key string
	// ClientCAs, if set, enables client certificate requests. The caller verifies the certificates.
	ClientCAs func() *x509.CertPool
	Logger    *slog.Logger
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// TLS holds a process's certificates and reloads them on change, without affecting open
// connections. It is safe for concurrent use.
type TLS struct {
	cfg    Config
	role   *watched[*tls.Certificate] // the cluster certificate; role and ca are nil without Config.Dir
	ca     *watched[*authorities]
	public *watched[*tls.Certificate] // the certificate for clients; nil without Config.Cert
	warned atomic.Int64               // time of the last warning, in Unix seconds
}

// Open loads the certificates. An empty Config disables TLS.
func Open(cfg Config) (t *TLS, err error) {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	switch {
	case cfg.Dir == "" && cfg.Mode != "":
		return nil, errors.New("--cluster-tls requires --cluster-certs: create the certificates with `alluvium certs create`")
	case cfg.Dir != "" && cfg.Mode == "":
		cfg.Mode = Require
	case cfg.Dir != "" && cfg.Mode != Allow && cfg.Mode != Prefer && cfg.Mode != Require:
		return nil, fmt.Errorf("--cluster-tls must be allow, prefer or require, not %q", cfg.Mode)
	}
	t = &TLS{cfg: cfg}
	if cfg.Cert != "" || cfg.Key != "" {
		if t.public, err = watch(cfg.Logger, cfg.Now, parsePair, cfg.Cert, cfg.Key); err != nil {
			return nil, fmt.Errorf("--tls-cert, --tls-key: %w", err)
		}
	}
	if cfg.Dir != "" {
		if err := t.openDir(); err != nil {
			return nil, fmt.Errorf("--cluster-certs: %w", err)
		}
	}
	return t, nil
}

func (t *TLS) openDir() (err error) {
	in := func(name string) string { return filepath.Join(t.cfg.Dir, name) }
	if t.ca, err = watch(t.cfg.Logger, t.cfg.Now, parseAuthorities, in(CAFile)); err != nil {
		return err
	}
	// Do not load a certificate that peers would reject.
	t.role, err = watch(t.cfg.Logger, t.cfg.Now, func(files [][]byte) (*tls.Certificate, error) {
		cert, err := parsePair(files)
		if err != nil {
			return nil, err
		}
		chain, err := chainOf(cert)
		if err == nil {
			err = t.verify(chain, x509.ExtKeyUsageServerAuth)
		}
		if err == nil {
			err = t.verify(chain, x509.ExtKeyUsageClientAuth)
		}
		return cert, err
	}, in(CertFile), in(KeyFile))
	return err
}

// renewal is the hint for an expired cluster certificate.
const renewal = "renew it with `alluvium certs create` and replace the old files; no restart is needed"

// verify checks that chain belongs to a process of this cluster.
func (t *TLS) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) error {
	if len(chain) == 0 {
		return errors.New("no certificate was presented")
	}
	leaf := chain[0]
	o := x509.VerifyOptions{
		DNSName:       RoleName,
		Roots:         t.ca.get().pool,
		Intermediates: auth.Intermediates(chain),
		CurrentTime:   t.cfg.Now(),
		KeyUsages:     []x509.ExtKeyUsage{usage},
	}
	_, err := leaf.Verify(o)
	switch {
	case err == nil:
		return nil
	case o.CurrentTime.After(leaf.NotAfter):
		return fmt.Errorf("the certificate of %q expired on %s: %s", leaf.Subject.CommonName, day(leaf.NotAfter), renewal)
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf("the certificate of %q is not a cluster certificate: it lacks the DNS name %s", leaf.Subject.CommonName, RoleName)
	}
	return fmt.Errorf("could not verify the certificate of %q against the CAs in %s, which must be the same on all nodes: %w",
		leaf.Subject.CommonName, CAFile, err)
}

func day(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }

// Required reports whether plaintext connections are rejected.
func (t *TLS) Required() bool { return t.cfg.Mode == Require }

// Offered reports whether a certificate is available for clients.
func (t *TLS) Offered() bool { return t.public != nil || t.role != nil }

// suites are the TLS 1.2 AEAD cipher suites with forward secrecy.
var suites = []uint16{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
}

// ForClients returns the config for a client-facing port, or nil without a certificate. Clients
// that send RoleName as SNI are treated as peers. The optional parameter otherwise supplies a
// fallback certificate.
func (t *TLS) ForClients(otherwise func(*tls.ClientHelloInfo) (*tls.Certificate, error)) *tls.Config {
	shown := otherwise
	switch {
	case t.public != nil:
		shown = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return t.public.get(), nil }
	case t.role != nil:
		shown = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return t.role.get(), nil }
	case shown == nil:
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hello.ServerName == RoleName && t.role != nil {
			return t.forRoles(), nil
		}
		c := &tls.Config{MinVersion: tls.VersionTLS12, CipherSuites: suites, GetCertificate: shown}
		if t.cfg.ClientCAs != nil {
			c.ClientAuth, c.ClientCAs, c.VerifyConnection = tls.RequestClientCert, t.cfg.ClientCAs(), limitChain
		}
		return c, nil
	}}
}

// forRoles returns the mutual TLS config for internal ports.
func (t *TLS) forRoles() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return t.role.get(), nil },
		VerifyConnection: func(s tls.ConnectionState) error {
			err := t.verify(s.PeerCertificates, x509.ExtKeyUsageClientAuth)
			if err != nil {
				t.warn("rejected connection from cluster node", "err", err)
			}
			return err
		},
	}
}

// warn is rate-limited because unauthenticated clients can trigger it.
func (t *TLS) warn(msg string, args ...any) {
	const pause = 10
	if now, last := t.cfg.Now().Unix(), t.warned.Load(); now-last >= pause && t.warned.CompareAndSwap(last, now) {
		t.cfg.Logger.Warn(msg, args...)
	}
}

// PeerDialConfig returns the config for dialing peers, or nil for plaintext.
func (t *TLS) PeerDialConfig() *tls.Config {
	if t.role == nil || t.cfg.Mode == Allow {
		return nil
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: RoleName,
		// The built-in verification is replaced by VerifyConnection, because RootCAs could not be
		// updated when the CA file changes.
		InsecureSkipVerify: true,
		VerifyConnection:   func(s tls.ConnectionState) error { return t.verify(s.PeerCertificates, x509.ExtKeyUsageServerAuth) },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			cert := t.role.get()
			if t.cfg.Now().After(cert.Leaf.NotAfter) {
				// Report the expiry here, because the peer would disconnect without an explanation.
				return nil, fmt.Errorf("this process's certificate in %s expired on %s: %s", t.cfg.Dir, day(cert.Leaf.NotAfter), renewal)
			}
			return cert, nil
		},
	}
}

// Dialer connects to peers with transparent TLS. A nil Dialer uses plain TCP.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// dialTimeout bounds the dial and handshake, which would hang for minutes on a dead host.
const dialTimeout = 3 * time.Second

// DialContext has the signature of http.Transport.DialContext.
func (d Dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if d == nil {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return d(ctx, addr)
}

// Dialer returns the dialer for connections to other cluster processes.
func (t *TLS) Dialer() Dialer {
	conf := t.PeerDialConfig()
	if conf == nil {
		return nil
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		raw, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		c := &Conn{Conn: raw, tls: tls.Client(raw, conf)}
		c.once.Do(func() { c.stream = c.tls; c.secure.Store(true) })
		if err := c.tls.HandshakeContext(ctx); err != nil {
			raw.Close()
			if errors.As(err, new(tls.RecordHeaderError)) {
				err = fmt.Errorf("%w; start all nodes with --cluster-certs and --cluster-tls=allow before setting --cluster-tls=prefer on any of them", err)
			}
			return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: raw.RemoteAddr(), Err: fmt.Errorf("TLS: %w", err)}
		}
		return c, nil
	}
}

// Expiry is the expiration time of a certificate in use.
type Expiry struct {
	// Of identifies the certificate: "role" (this process's cluster certificate), "authority" (the
	// CA) or "clients" (the one presented to clients).
	Of   string
	File string
	At   time.Time
}

// Expiries returns the expiry time of each certificate in use. If the CA file has several
// certificates, only the latest of their expiry times is reported.
func (t *TLS) Expiries() (all []Expiry) {
	if t.role != nil {
		all = append(all, Expiry{"role", t.role.paths[0], t.role.get().Leaf.NotAfter}, Expiry{"authority", t.ca.paths[0], t.ca.get().until})
	}
	if t.public != nil {
		all = append(all, Expiry{"clients", t.public.paths[0], t.public.get().Leaf.NotAfter})
	}
	return all
}
