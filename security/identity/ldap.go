package identity

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/go-ldap/ldap/v3"

	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
)

// LDAPConfig configures an LDAP server.
type LDAPConfig struct {
	// URL is ldaps://host, or ldap://host for StartTLS.
	URL string `yaml:"url"`
	// CA is the path of a CA bundle; "" means system roots.
	CA string `yaml:"ca"`
	// BindDN is the service account for searches; "" binds anonymously.
	BindDN           string `yaml:"bindDn"`
	BindPasswordFile string `yaml:"bindPasswordFile"`
	// A user is the unique entry below UserBase whose UserAttribute (default uid) equals the name
	// and that matches the optional UserFilter.
	UserBase      string `yaml:"userBase"`
	UserAttribute string `yaml:"userAttribute"`
	UserFilter    string `yaml:"userFilter"`
	// Groups are the entries below GroupBase that match GroupFilter, by default (member={dn}), with
	// {dn} and {user} substituted. Without GroupBase, memberOf is used. Mapping uses full DNs
	// because a user might create another group with the same cn.
	GroupBase   string `yaml:"groupBase"`
	GroupFilter string `yaml:"groupFilter"`
	Mapping     `yaml:",inline"`
}

const (
	// ldapPrefix is prepended to the names of LDAP users.
	ldapPrefix     = "ldap:"
	maxConnections = 16
)

// LDAP implements auth.Directory. Each request uses a new connection, so it never inherits another
// user's bind.
type LDAP struct {
	cfg      LDAPConfig
	addr     string
	startTLS bool
	tls      *tls.Config
	password string
	groups   map[string]*ldap.DN // the parsed distinguished name of each group in Mapping.Roles
	slots    chan struct{}
	log      *slog.Logger
}

// NewLDAP returns an LDAP client without connecting.
func NewLDAP(cfg LDAPConfig, log *slog.Logger) (*LDAP, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil || u.Hostname() == "" || u.Scheme != "ldap" && u.Scheme != "ldaps" {
		return nil, fmt.Errorf("url: %q is neither ldaps://host nor ldap://host", cfg.URL)
	}
	cfg.UserAttribute, cfg.GroupFilter = cmp.Or(cfg.UserAttribute, "uid"), cmp.Or(cfg.GroupFilter, "(member={dn})")
	l := &LDAP{cfg: cfg, startTLS: u.Scheme == "ldap", groups: map[string]*ldap.DN{}, slots: make(chan struct{}, maxConnections), log: log,
		addr: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), map[string]string{"ldap": ldap.DefaultLdapPort, "ldaps": ldap.DefaultLdapsPort}[u.Scheme]))}
	if l.tls, err = certs.Client(cfg.CA, "", ""); err != nil {
		return nil, fmt.Errorf("ca: %w", err)
	}
	l.tls.ServerName = u.Hostname()
	if l.password, err = readSecret(cfg.BindPasswordFile); err != nil {
		return nil, fmt.Errorf("bindPasswordFile: %w", err)
	}
	return l, l.check()
}

func (l *LDAP) check() (err error) {
	switch {
	case l.cfg.UserBase == "":
		return errors.New("the userBase setting is required")
	case (l.cfg.BindDN == "") != (l.password == ""):
		return errors.New("bindDn and bindPasswordFile must be set together")
	}
	if _, err := ldap.CompileFilter(l.userFilter("x")); err != nil {
		return fmt.Errorf("userAttribute, userFilter: %w", err)
	}
	if _, err := ldap.CompileFilter(l.groupFilter("x", "x")); err != nil {
		return fmt.Errorf("groupFilter: %w", err)
	}
	if l.groupFilter("x", "x") == l.cfg.GroupFilter {
		return errors.New("groupFilter must contain {dn} or {user}; otherwise all users would have the same groups")
	}
	for group := range l.cfg.Roles {
		if l.groups[group], err = ldap.ParseDN(group); err != nil && group != "*" {
			return fmt.Errorf("roles: %q is not the DN of a group, such as cn=analysts,ou=groups,dc=example,dc=org", group)
		}
	}
	return l.cfg.check()
}

func (l *LDAP) userFilter(user string) string {
	return "(&(" + l.cfg.UserAttribute + "=" + ldap.EscapeFilter(user) + ")" + l.cfg.UserFilter + ")"
}

func (l *LDAP) groupFilter(dn, user string) string {
	return strings.NewReplacer("{dn}", ldap.EscapeFilter(dn), "{user}", ldap.EscapeFilter(user)).Replace(l.cfg.GroupFilter)
}

// dummyRDN is bound for unknown users, so that timing does not reveal which users exist.
const dummyRDN = "cn=no such user of Alluvium,"

// Bind implements auth.Directory.
func (l *LDAP) Bind(ctx context.Context, user, password string) (p *auth.Principal, err error) {
	// Reject passwords that could succeed without being right: LDAP treats an empty password as an
	// anonymous bind, and servers written in C may truncate a password at a NUL byte.
	if password == "" || strings.ContainsRune(password, 0) || !validName(user) {
		return nil, auth.ErrBadLogin
	}
	err = l.withConn(ctx, func(c *ldap.Conn) error {
		e, err := l.findUser(c, user)
		if errors.Is(err, auth.ErrBadLogin) {
			// Bind anyway, so that an unknown user takes as long as a wrong password.
			c.Bind(dummyRDN+l.cfg.UserBase, password)
		}
		if err != nil {
			return err
		}
		if err := c.Bind(e.DN, password); rejectsLogin(err) {
			return auth.ErrBadLogin
		} else if err != nil {
			return err
		}
		if err := l.bindSelf(c); err != nil {
			return err
		}
		p, err = l.principal(c, e)
		return err
	})
	return p, err
}

// rejectsLogin distinguishes a rejection, such as a locked account, from a server failure.
func rejectsLogin(err error) bool {
	return ldap.IsErrorAnyOf(err, ldap.LDAPResultInvalidCredentials, ldap.LDAPResultInappropriateAuthentication,
		ldap.LDAPResultUnwillingToPerform, ldap.LDAPResultConstraintViolation)
}

// Lookup implements auth.Directory.
func (l *LDAP) Lookup(ctx context.Context, was *auth.Principal) (p *auth.Principal, err error) {
	err = l.withConn(ctx, func(c *ldap.Conn) error {
		e, err := l.findUser(c, strings.TrimPrefix(was.User, ldapPrefix))
		if err == nil {
			p, err = l.principal(c, e)
		}
		return err
	})
	return p, err
}

// withConn calls f with a connection bound as the service account. Errors other than login
// rejections mean that LDAP is unavailable.
func (l *LDAP) withConn(ctx context.Context, f func(*ldap.Conn) error) error {
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := l.connect(limited, f)
	switch {
	case err == nil || auth.IsRejection(err):
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return unavailable(l.log, "LDAP", err)
}

func (l *LDAP) connect(ctx context.Context, f func(*ldap.Conn) error) error {
	select {
	case l.slots <- struct{}{}:
		defer func() { <-l.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", l.addr)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	stream := raw
	if !l.startTLS {
		stream = tls.Client(raw, l.tls)
	}
	c := ldap.NewConn(stream, !l.startTLS)
	c.SetTimeout(requestTimeout)
	c.Start()
	defer c.Close()
	if l.startTLS {
		if err := c.StartTLS(l.tls); err != nil {
			return fmt.Errorf("StartTLS: %w", err)
		}
	}
	if l.cfg.BindDN != "" {
		if err := l.bindSelf(c); err != nil {
			return err
		}
	}
	return f(c)
}

// bindSelf binds as the service account, so that Bind and Lookup see the same groups.
func (l *LDAP) bindSelf(c *ldap.Conn) error {
	if _, err := c.SimpleBind(&ldap.SimpleBindRequest{Username: l.cfg.BindDN, Password: l.password, AllowEmptyPassword: true}); err != nil {
		return fmt.Errorf("could not bind to the LDAP server as the service account (bindDn): %w", err)
	}
	return nil
}

func search(c *ldap.Conn, base, filter string, attributes ...string) ([]*ldap.Entry, error) {
	res, err := c.Search(&ldap.SearchRequest{BaseDN: base, Scope: ldap.ScopeWholeSubtree, Filter: filter, Attributes: attributes})
	if err != nil {
		return nil, fmt.Errorf("could not search %s: %w", base, err)
	}
	return res.Entries, nil
}

// findUser returns a user's entry and rejects ambiguous names.
func (l *LDAP) findUser(c *ldap.Conn, user string) (*ldap.Entry, error) {
	wanted := slices.AppendSeq([]string{l.cfg.UserAttribute, "memberOf"}, maps.Values(l.cfg.Attributes))
	found, err := search(c, l.cfg.UserBase, l.userFilter(user), wanted...)
	switch {
	case err != nil:
		return nil, err
	case len(found) != 1:
		return nil, auth.ErrBadLogin
	}
	return found[0], nil
}

// noAttributes makes an LDAP search return only DNs, without attributes (RFC 4511, 4.5.1.8).
const noAttributes = "1.1"

// principal builds the principal for an LDAP entry. It uses the name stored in the entry, not the
// one that the client sent, because LDAP also matches "Ann " to "ann".
func (l *LDAP) principal(c *ldap.Conn, e *ldap.Entry) (*auth.Principal, error) {
	name, groups := e.GetEqualFoldAttributeValue(l.cfg.UserAttribute), e.GetEqualFoldAttributeValues("memberOf")
	if l.cfg.GroupBase != "" {
		found, err := search(c, l.cfg.GroupBase, l.groupFilter(e.DN, name), noAttributes)
		if err != nil {
			return nil, err
		}
		groups = nil
		for _, g := range found {
			groups = append(groups, g.DN)
		}
	}
	var dns []*ldap.DN
	for _, g := range groups {
		if dn, err := ldap.ParseDN(g); err == nil {
			dns = append(dns, dn)
		}
	}
	return l.cfg.principal(ldapPrefix, name, func(g string) bool { return slices.ContainsFunc(dns, l.groups[g].EqualFold) }, e.GetEqualFoldAttributeValues)
}
