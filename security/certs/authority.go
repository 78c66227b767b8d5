package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"
)

// CAKeyFile is the CA's private key, stored next to CAFile. Cluster processes do not need it.
const CAKeyFile = "ca.key"

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	// backdate moves NotBefore back to allow for clock skew.
	backdate = time.Hour
)

// Authority is a certificate authority (CA) that issues certificates for a cluster's processes and
// users.
type Authority struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
	// trusted is the PEM bundle in CAFile: this CA's certificate, followed by any other trusted
	// CAs. It is copied next to each issued certificate.
	trusted []byte
	now     time.Time
}

// OpenAuthority loads the CA in dir. now is the issue time of its certificates.
func OpenAuthority(dir string, now time.Time) (*Authority, error) {
	trusted, err := os.ReadFile(filepath.Join(dir, CAFile))
	if err != nil {
		return nil, err
	}
	key, err := os.ReadFile(filepath.Join(dir, CAKeyFile))
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(trusted, key)
	switch {
	case err != nil:
		return nil, fmt.Errorf("certificate authority in %s: %w", dir, err)
	case !pair.Leaf.IsCA:
		return nil, fmt.Errorf("%s in %s is not a CA certificate", CAFile, dir)
	case now.After(pair.Leaf.NotAfter):
		return nil, fmt.Errorf("the certificate authority in %s expired on %s: create a new one in another directory", dir, day(pair.Leaf.NotAfter))
	}
	return &Authority{pair.Leaf, pair.PrivateKey, trusted, now}, nil
}

// CreateAuthority creates a CA in dir, or opens the existing one so that its certificates stay
// valid.
func CreateAuthority(dir string, now time.Time) (a *Authority, created bool, err error) {
	for _, name := range []string{CAFile, CAKeyFile} {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			a, err := OpenAuthority(dir, now)
			return a, false, err
		}
	}
	cert, key, err := Sign(&x509.Certificate{
		Subject:   subject("Alluvium authority " + rand.Text()[:8]),
		NotBefore: now.Add(-backdate), NotAfter: now.Add(authorityLife),
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}, nil, nil)
	if err == nil {
		err = writeFiles(dir, file{CAKeyFile, key, 0o600}, file{CAFile, cert, 0o644})
	}
	if err != nil {
		return nil, false, err
	}
	a, err = OpenAuthority(dir, now)
	return a, true, err
}

func subject(name string) pkix.Name {
	return pkix.Name{CommonName: name, Organization: []string{"Alluvium"}}
}

// IssueRole writes a directory for --cluster-certs, valid for the given DNS names or IP addresses.
func (a *Authority) IssueRole(dir string, hosts []string, life time.Duration) (until time.Time, err error) {
	t := &x509.Certificate{
		Subject:     subject("role: " + filepath.Base(dir)),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	AddHosts(t, append([]string{RoleName}, hosts...))
	return a.issue(dir, t, life)
}

// IssueUser writes a user's client certificate to dir.
func (a *Authority) IssueUser(dir, user string, life time.Duration) (until time.Time, err error) {
	return a.issue(dir, &x509.Certificate{Subject: subject(user), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, life)
}

func (a *Authority) issue(dir string, t *x509.Certificate, life time.Duration) (time.Time, error) {
	t.NotBefore, t.NotAfter = a.now.Add(-backdate), a.now.Add(life)
	if t.NotAfter.After(a.cert.NotAfter) {
		t.NotAfter = a.cert.NotAfter
	}
	t.KeyUsage, t.BasicConstraintsValid = x509.KeyUsageDigitalSignature, true
	cert, key, err := Sign(t, a.cert, a.key)
	if err != nil {
		return time.Time{}, err
	}
	return t.NotAfter, writeFiles(dir, file{CAFile, a.trusted, 0o644}, file{KeyFile, key, 0o600}, file{CertFile, cert, 0o644})
}

// AddHosts adds DNS names or IP addresses as subject alternative names.
func AddHosts(t *x509.Certificate, hosts []string) {
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
}

// Sign returns a certificate with a new key, both in PEM. Without a parent it signs itself.
func Sign(t, parent *x509.Certificate, parentKey crypto.PrivateKey) (cert, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if parent == nil {
		parent, parentKey = t, private
	}
	if cert, err = x509.CreateCertificate(rand.Reader, t, parent, &private.PublicKey, parentKey); err != nil {
		return nil, nil, err
	}
	if key, err = x509.MarshalPKCS8PrivateKey(private); err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), nil
}

type file struct {
	name string
	data []byte
	mode fs.FileMode
}

// writeFiles replaces each file atomically, because a process may be reading it.
func writeFiles(dir string, files ...file) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	for _, x := range files {
		f, err := os.CreateTemp(dir, "."+x.name)
		if err != nil {
			return err
		}
		_, err = f.Write(x.data)
		if err = errors.Join(err, f.Chmod(x.mode), f.Sync(), f.Close()); err == nil {
			err = os.Rename(f.Name(), filepath.Join(dir, x.name))
		}
		if err != nil {
			return errors.Join(err, os.Remove(f.Name()))
		}
	}
	return nil
}
