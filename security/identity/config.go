// Package identity implements the OpenID Connect and LDAP providers of package auth. It maps groups
// to roles and claims to attributes as the identity file specifies.
package identity

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
)

// Config is the content of --identity-file; docs/security/authentication.md describes it.
type Config struct {
	OIDC         *OIDCConfig `yaml:"oidc"`
	LDAP         *LDAPConfig `yaml:"ldap"`
	Certificates *struct {
		// CA is the CA bundle for user certificates.
		CA string `yaml:"ca"`
	} `yaml:"certificates"`
	// SessionTime is how long a browser stays logged in; zero means an hour.
	SessionTime time.Duration `yaml:"sessionTime"`
}

// Mapping maps a provider's groups and claims to roles and attributes.
type Mapping struct {
	// Roles maps groups to roles. The group "*" matches every user.
	Roles map[string][]string `yaml:"roles"`
	// Attributes maps case-insensitive attribute names to claims or LDAP attributes.
	Attributes map[string]string `yaml:"attributes"`
}

// requestTimeout bounds provider requests, which must fit within auth.PreAuthTimeout.
const requestTimeout = 5 * time.Second

// Load reads an identity file. It contacts no provider, so a process can start during an outage.
func Load(path string, log *slog.Logger) (p auth.Providers, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return p, err
	}
	var c Config
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(&c); err != nil && !errors.Is(err, io.EOF) {
		return p, fmt.Errorf("%s: %w", path, err)
	}
	if p, err = c.open(log); err != nil {
		return p, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

func (c *Config) open(log *slog.Logger) (p auth.Providers, err error) {
	if p.SessionTime = cmp.Or(c.SessionTime, time.Hour); p.SessionTime < time.Minute || p.SessionTime > 24*time.Hour {
		return p, fmt.Errorf("sessionTime must be between 1m and 24h, not %s", p.SessionTime)
	}
	if c.OIDC != nil {
		if p.Issuer, err = NewOIDC(*c.OIDC, log); err != nil {
			return p, fmt.Errorf("oidc: %w", err)
		}
	}
	if c.LDAP != nil {
		if p.Directory, err = NewLDAP(*c.LDAP, log); err != nil {
			return p, fmt.Errorf("ldap: %w", err)
		}
	}
	if c.Certificates != nil {
		if p.ClientCAs, err = certs.WatchPool(c.Certificates.CA, log); err != nil {
			return p, fmt.Errorf("certificates: ca: %w", err)
		}
	}
	return p, nil
}

func (m *Mapping) check() error {
	if len(m.Roles) == 0 {
		return errors.New("the roles setting is required: without it no user can log in")
	}
	return nil
}

// maxNameBytes bounds an external user name.
const maxNameBytes = 256

func validName(name string) bool {
	return name != "" && len(name) <= maxNameBytes && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// principal builds the Principal for a user of an identity provider, by mapping groups to roles and
// claims to attributes. It rejects a user who gets no role. member reports whether the user is in a
// group, and values returns the user's values of a claim.
func (m *Mapping) principal(prefix, name string, member func(group string) bool, values func(claim string) []string) (*auth.Principal, error) {
	if !validName(name) {
		return nil, auth.Rejectf("the identity provider did not return a usable user name")
	}
	p := &auth.Principal{User: prefix + name, External: true}
	for group, roles := range m.Roles {
		if group == "*" || member(group) {
			p.Roles = append(p.Roles, roles...)
		}
	}
	slices.Sort(p.Roles)
	if p.Roles = slices.Compact(p.Roles); len(p.Roles) == 0 {
		return nil, auth.Rejectf("none of the groups of %s is mapped to a role in this cluster: contact an administrator", p.User)
	}
	for attribute, claim := range m.Attributes {
		list := values(claim)
		if len(list) > 1 && slices.ContainsFunc(list, func(v string) bool { return strings.Contains(v, ",") }) {
			return nil, auth.Rejectf("the identity provider returned a value for %s that contains a comma, which is reserved as a separator", claim)
		}
		if len(list) > 0 {
			if p.Attributes == nil {
				p.Attributes = map[string]string{}
			}
			p.Attributes[strings.ToLower(attribute)] = strings.Join(slices.Sorted(slices.Values(list)), ",")
		}
	}
	return p, nil
}

// readSecret reads a one-line file. An empty path yields "".
func readSecret(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	b, err := os.ReadFile(path)
	return strings.TrimRight(string(b), "\r\n"), err
}

func isLoopback(u *url.URL) bool { return auth.IsLoopback(net.JoinHostPort(u.Hostname(), "0")) }

// unavailable logs a provider failure and returns an error that is safe for unauthenticated
// clients.
func unavailable(log *slog.Logger, what string, err error) error {
	log.Warn("identity provider is unavailable", "provider", what, "err", err)
	return fmt.Errorf("%w (%s): try again later; users with a local password can still log in", auth.ErrProviderUnavailable, what)
}
