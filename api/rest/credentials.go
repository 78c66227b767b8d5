package rest

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/settings"
	"github.com/alluviumdb/alluvium/security/certs"
)

// Credentials holds the paths of the PEM files for TLS, and a bearer token. All are optional. It is
// an http.RoundTripper that reads the files at the first request, so flags can be bound to its
// fields before they are parsed.
type Credentials struct {
	CA, Cert, Key, Token string

	once      sync.Once // initializes the fields below
	transport *http.Transport
	err       error
}

// RoundTrip implements http.RoundTripper.
func (c *Credentials) RoundTrip(r *http.Request) (*http.Response, error) {
	c.once.Do(func() {
		c.transport = http.DefaultTransport.(*http.Transport).Clone()
		c.transport.TLSClientConfig, c.err = certs.Client(c.CA, c.Cert, c.Key)
	})
	err := c.err
	if err == nil && c.Cert != "" && r.URL.Scheme != "https" {
		err = errors.New("--client-cert requires an https:// address")
	}
	if err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	res, err := c.transport.RoundTrip(r)
	return res, WithTLSHint(err)
}

// WithTLSHint adds a suggested fix to a certificate verification error. It returns other errors,
// and nil, unchanged.
func WithTLSHint(err error) error {
	if !errors.As(err, new(*tls.CertificateVerificationError)) {
		return err
	}
	invalid, _ := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w; pass the cluster's ca.crt with --tls-ca", err)
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf("%w; connect with a name in the certificate, or add this name with `alluvium certs create HOST…`", err)
	case invalid.Reason == x509.Expired:
		return fmt.Errorf("%w; renew the cluster's certificate with `alluvium certs create` (no restart is required)", err)
	}
	return err
}

// AdminPasswordFromEnv returns ALLUVIUM_ADMIN_PASSWORD or, if that is empty, the contents of the
// file that ALLUVIUM_ADMIN_PASSWORD_FILE names. It returns "" if neither is set.
func AdminPasswordFromEnv() (string, error) {
	password, path := os.Getenv(settings.EnvName("admin-password")), os.Getenv(settings.EnvName("admin-password-file"))
	if password != "" || path == "" {
		return password, nil
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("could not read the password file: %w", err)
	}
	return strings.TrimRight(string(b), "\r\n"), nil
}
