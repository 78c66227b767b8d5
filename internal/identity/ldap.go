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

	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/certs"
)

// LDAPConfig names a directory.
type LDAPConfig struct {
	// URL is ldaps://host, or ldap://host for StartTLS.
	URL string `yaml:"url"`
	// CA is a file of authorities; "" means those of the system.
	CA string `yaml:"ca"`
	// BindDN is who searches; "" means nobody.
	BindDN           string `yaml:"bindDn"`
	BindPasswordFile string `yaml:"bindPasswordFile"`
	// A person is the one entry below UserBase that has the name in UserAttribute ("" means uid)
	// and fulfils UserFilter, if there is one.
	UserBase      string `yaml:"userBase"`
	UserAttribute string `yaml:"userAttribute"`
	UserFilter    string `yaml:"userFilter"`
	// Groups are the entries below GroupBase that fulfil GroupFilter ("" means (member={dn})), in which
	// {dn} and {user} stand for the person. Without a GroupBase they are the person's memberOf. The
	// mapping names them by their DN: anybody may be able to make another group of the same cn.
	GroupBase   string `yaml:"groupBase"`
	GroupFilter string `yaml:"groupFilter"`
	Mapping     `yaml:",inline"`
}

const (
	// ldapPrefix begins the names of the directory's users.
	ldapPrefix = "ldap:"
	// maxAsking bounds the connections to the directory.
	maxAsking = 16
)

// LDAP implements auth.Directory. Each question has a connection of its own, so that nothing is
// ever asked as the person before.
type LDAP struct {
	cfg      LDAPConfig
	addr     string
	startTLS bool
	tls      *tls.Config
	password string
	groups   map[string]*ldap.DN // of the mapping
	asking   chan struct{}
	log      *slog.Logger
}

// NewLDAP returns a directory that was not asked yet.
func NewLDAP(cfg LDAPConfig, log *slog.Logger) (*LDAP, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil || u.Hostname() == "" || u.Scheme != "ldap" && u.Scheme != "ldaps" {
		return nil, fmt.Errorf("url: %q is neither ldaps://host nor ldap://host", cfg.URL)
	}
	cfg.UserAttribute, cfg.GroupFilter = cmp.Or(cfg.UserAttribute, "uid"), cmp.Or(cfg.GroupFilter, "(member={dn})")
	d := &LDAP{cfg: cfg, startTLS: u.Scheme == "ldap", groups: map[string]*ldap.DN{}, asking: make(chan struct{}, maxAsking), log: log,
		addr: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), map[string]string{"ldap": ldap.DefaultLdapPort, "ldaps": ldap.DefaultLdapsPort}[u.Scheme]))}
	if d.tls, err = certs.Client(cfg.CA, "", ""); err != nil {
		return nil, fmt.Errorf("ca: %w", err)
	}
	d.tls.ServerName = u.Hostname()
	if d.password, err = readSecret(cfg.BindPasswordFile); err != nil {
		return nil, fmt.Errorf("bindPasswordFile: %w", err)
	}
	return d, d.check()
}

func (d *LDAP) check() (err error) {
	switch {
	case d.cfg.UserBase == "":
		return errors.New("userBase is missing")
	case (d.cfg.BindDN == "") != (d.password == ""):
		return errors.New("bindDn and bindPasswordFile must be set together")
	}
	if _, err := ldap.CompileFilter(d.userFilter("x")); err != nil {
		return fmt.Errorf("userAttribute, userFilter: %w", err)
	}
	if _, err := ldap.CompileFilter(d.groupFilter("x", "x")); err != nil {
		return fmt.Errorf("groupFilter: %w", err)
	}
	if d.groupFilter("x", "x") == d.cfg.GroupFilter {
		return errors.New("groupFilter must contain {dn} or {user}; otherwise all users would have the same groups")
	}
	for group := range d.cfg.Roles {
		if d.groups[group], err = ldap.ParseDN(group); err != nil && group != "*" {
			return fmt.Errorf("roles: %q is not the DN of a group, such as cn=analysts,ou=groups,dc=example,dc=org", group)
		}
	}
	return d.cfg.check()
}

func (d *LDAP) userFilter(user string) string {
	return "(&(" + d.cfg.UserAttribute + "=" + ldap.EscapeFilter(user) + ")" + d.cfg.UserFilter + ")"
}

func (d *LDAP) groupFilter(dn, user string) string {
	return strings.NewReplacer("{dn}", ldap.EscapeFilter(dn), "{user}", ldap.EscapeFilter(user)).Replace(d.cfg.GroupFilter)
}

// nobody is the entry below UserBase as which the password of an unknown name is tried, so that
// the answer takes as long as for a known one.
const nobody = "cn=no such user of Alluvium,"

// Bind implements auth.Directory.
func (d *LDAP) Bind(ctx context.Context, user, password string) (p *auth.Principal, err error) {
	// A directory takes an empty password for a login as nobody, and one that is written in C may end it at a zero.
	if password == "" || strings.ContainsRune(password, 0) || !goodName(user) {
		return nil, auth.ErrBadLogin
	}
	err = d.ask(ctx, func(c *ldap.Conn) error {
		e, err := d.person(c, user)
		if errors.Is(err, auth.ErrBadLogin) {
			c.Bind(nobody+d.cfg.UserBase, password) // whatever it says
		}
		if err != nil {
			return err
		}
		if err := c.Bind(e.DN, password); refusesLogin(err) {
			return auth.ErrBadLogin
		} else if err != nil {
			return err
		}
		if err := d.bindSelf(c); err != nil {
			return err
		}
		p, err = d.principal(c, e)
		return err
	})
	return p, err
}

// refusesLogin tells an answer about the person, such as a locked account, from a fault.
func refusesLogin(err error) bool {
	return ldap.IsErrorAnyOf(err, ldap.LDAPResultInvalidCredentials, ldap.LDAPResultInappropriateAuthentication,
		ldap.LDAPResultUnwillingToPerform, ldap.LDAPResultConstraintViolation)
}

// Lookup implements auth.Directory.
func (d *LDAP) Lookup(ctx context.Context, was *auth.Principal) (p *auth.Principal, err error) {
	err = d.ask(ctx, func(c *ldap.Conn) error {
		e, err := d.person(c, strings.TrimPrefix(was.User, ldapPrefix))
		if err == nil {
			p, err = d.principal(c, e)
		}
		return err
	})
	return p, err
}

// ask gives f a connection on which this cluster is logged in. Errors that refuse no login mean
// that the directory is away.
func (d *LDAP) ask(ctx context.Context, f func(*ldap.Conn) error) error {
	limited, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	err := d.connect(limited, f)
	switch {
	case err == nil || auth.Refused(err):
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return away(d.log, "LDAP", err)
}

func (d *LDAP) connect(ctx context.Context, f func(*ldap.Conn) error) error {
	select {
	case d.asking <- struct{}{}:
		defer func() { <-d.asking }()
	case <-ctx.Done():
		return ctx.Err()
	}
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", d.addr)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	stream := raw
	if !d.startTLS {
		stream = tls.Client(raw, d.tls)
	}
	c := ldap.NewConn(stream, !d.startTLS)
	c.SetTimeout(askTime)
	c.Start()
	defer c.Close()
	if d.startTLS {
		if err := c.StartTLS(d.tls); err != nil {
			return fmt.Errorf("StartTLS: %w", err)
		}
	}
	if d.cfg.BindDN != "" {
		if err := d.bindSelf(c); err != nil {
			return err
		}
	}
	return f(c)
}

// bindSelf makes a connection this cluster's, so that groups are those that Lookup will see.
func (d *LDAP) bindSelf(c *ldap.Conn) error {
	if _, err := c.SimpleBind(&ldap.SimpleBindRequest{Username: d.cfg.BindDN, Password: d.password, AllowEmptyPassword: true}); err != nil {
		return fmt.Errorf("could not bind as bindDn: %w", err)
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

// person returns the entry of a name; of several it is none.
func (d *LDAP) person(c *ldap.Conn, user string) (*ldap.Entry, error) {
	wanted := slices.AppendSeq([]string{d.cfg.UserAttribute, "memberOf"}, maps.Values(d.cfg.Attributes))
	found, err := search(c, d.cfg.UserBase, d.userFilter(user), wanted...)
	switch {
	case err != nil:
		return nil, err
	case len(found) != 1:
		return nil, auth.ErrBadLogin
	}
	return found[0], nil
}

// noAttributes asks a search for names alone (RFC 4511, 4.5.1.8).
const noAttributes = "1.1"

// principal names a person as the directory does, which takes "Ann " for "ann" too.
func (d *LDAP) principal(c *ldap.Conn, e *ldap.Entry) (*auth.Principal, error) {
	name, groups := e.GetEqualFoldAttributeValue(d.cfg.UserAttribute), e.GetEqualFoldAttributeValues("memberOf")
	if d.cfg.GroupBase != "" {
		found, err := search(c, d.cfg.GroupBase, d.groupFilter(e.DN, name), noAttributes)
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
	return d.cfg.principal(ldapPrefix, name, func(g string) bool { return slices.ContainsFunc(dns, d.groups[g].EqualFold) }, e.GetEqualFoldAttributeValues)
}
