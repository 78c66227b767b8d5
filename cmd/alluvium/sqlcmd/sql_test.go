package sqlcmd

import (
	"cmp"
	"net/url"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/security/auth"
)

func TestDSN(t *testing.T) {
	for _, c := range []struct {
		args  []string
		creds *rest.Credentials
		want  string
	}{
		{args: []string{"[::1]:5"}, want: "postgres://ann:x@[::1]:5/db?application_name=alluvium+sql"},
		{want: "postgres://ann:x@h:1/db?application_name=alluvium+sql"},
		{args: []string{"postgres://bob@other/d"}, want: "postgres://bob:x@other/d"},
		{creds: &rest.Credentials{CA: "ca.crt"}, want: "postgres://ann:x@h:1/db?application_name=alluvium%20sql&sslmode=verify-full&sslrootcert=ca.crt"},
		{
			args:  []string{"postgres://other/d"},
			creds: &rest.Credentials{Token: "t"},
			want:  "postgres://" + url.UserPassword(auth.TokenUser, "t").String() + "@other/d?sslmode=verify-full",
		},
	} {
		f := &sqlFlags{host: "h", port: 1, user: "ann", password: "x", database: "db", creds: cmp.Or(c.creds, &rest.Credentials{})}
		if got, err := f.dsn(c.args); err != nil || got != c.want {
			t.Errorf("%v: got %s, %v, want %s", c.args, got, err, c.want)
		}
	}
}

func TestIPv6Host(t *testing.T) {
	for _, host := range []string{"::1", "[::1]"} {
		f := &sqlFlags{host: host, port: 1, password: "x"}
		if got, err := f.address(nil); err != nil || !strings.Contains(got, "@[::1]:1/") {
			t.Errorf("%s: got %s, %v", host, got, err)
		}
	}
}
