package sqlcmd

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/security/auth"
)

// dsn returns the connection string. With a CA, a client certificate or a token, sslmode defaults
// to verify-full, because a token is sent as a cleartext password.
func (f *sqlFlags) dsn(args []string) (string, error) {
	dsn, err := f.address(args)
	if err != nil || f.creds.CA+f.creds.Cert+f.creds.Key == "" && !f.byToken() {
		return dsn, err
	}
	u, err := url.Parse(dsn)
	if err != nil || u.Scheme == "" {
		return "", errors.New("the server address must be host:port or a URL such as postgres://host:5433/alluvium when you use --tls-ca, " +
			"--client-cert, --token or --oidc-issuer")
	}
	q := u.Query()
	for name, value := range map[string]string{"sslmode": "verify-full", "sslrootcert": f.creds.CA, "sslcert": f.creds.Cert, "sslkey": f.creds.Key} {
		if value != "" && !q.Has(name) {
			q.Set(name, value)
		}
	}
	if u.RawQuery = strings.ReplaceAll(q.Encode(), "+", "%20"); f.byToken() {
		u.User = url.UserPassword(auth.TokenUser, f.creds.Token)
	}
	return u.String(), nil
}

// address returns the connection string from the argument or the flags, without TLS settings.
func (f *sqlFlags) address(args []string) (string, error) {
	host := net.JoinHostPort(strings.Trim(f.host, "[]"), strconv.Itoa(f.port))
	if len(args) > 0 && IsHostPort(args[0]) {
		host = args[0]
	} else if len(args) > 0 {
		u, err := url.Parse(args[0])
		if err != nil || f.password == "" {
			return args[0], nil // Connect reports an invalid address
		}
		u.User = url.UserPassword(u.User.Username(), f.password)
		return u.String(), nil
	}
	if f.password == "" {
		var err error
		if f.password, err = rest.AdminPasswordFromEnv(); err != nil {
			return "", err
		}
	}
	u := url.URL{Scheme: "postgres", Host: host, Path: "/" + f.database, User: url.UserPassword(f.user, f.password)}
	u.RawQuery = url.Values{"application_name": {"alluvium sql"}}.Encode()
	return u.String(), nil
}

// BrokerDSN returns the connection string for the broker at hostPort or, if that is empty, at the
// default port of defaultHost. creds may be nil.
func BrokerDSN(hostPort, defaultHost, user, password string, creds *rest.Credentials) (string, error) {
	f := sqlFlags{host: defaultHost, port: 5433, user: user, password: password, database: "alluvium", creds: cmp.Or(creds, &rest.Credentials{})}
	if hostPort != "" {
		return f.dsn([]string{hostPort})
	}
	return f.dsn(nil)
}

// IsHostPort reports whether a PostgreSQL address is host:port rather than a URL or a
// keyword/value connection string.
func IsHostPort(address string) bool {
	_, _, err := net.SplitHostPort(address)
	return err == nil && !strings.ContainsAny(address, "/=@ ")
}
