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

// CAKeyFile is the key of an authority, beside its CAFile. No process of the cluster needs it.
const CAKeyFile = "ca.key"

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	// backdate is how long before it is made a certificate is good: clocks differ.
	backdate = time.Hour
)

// Authority signs the certificates of a cluster's roles and users.
type Authority struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
	// trusted is its CAFile, which may have other authorities behind this one.
	trusted []byte
	now     time.Time
}

// OpenAuthority returns the authority of a folder, which signs at the time now.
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

// CreateAuthority makes an authority in a folder that has none, and otherwise opens it: the
// certificates that it has signed stay good.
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

// IssueRole writes a folder for --cluster-certs. Clients may know the processes that have it by
// any of the hosts, names or addresses.
func (a *Authority) IssueRole(dir string, hosts []string, life time.Duration) (until time.Time, err error) {
	t := &x509.Certificate{Subject: subject("role: " + filepath.Base(dir)), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	AddHosts(t, append([]string{RoleName}, hosts...))
	return a.issue(dir, t, life)
}

// IssueUser writes a folder with the certificate that a user logs in by.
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

// AddHosts makes a certificate one of some names or addresses.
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

// writeFiles writes each file whole or not at all, since a process may be reading them.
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
