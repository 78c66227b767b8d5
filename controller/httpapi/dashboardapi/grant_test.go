package dashboardapi

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/security/auth"
)

type accountsOf map[string]auth.Account

func (a accountsOf) Account(user string) (auth.Account, bool) { x, ok := a[user]; return x, ok }
func (a accountsOf) Superuser(p *auth.Principal) bool         { return a[p.User].Admin }
func (a accountsOf) MayMonitor(p *auth.Principal) bool        { return a.Superuser(p) }
func (accountsOf) Disabled(string) bool                       { return false }

func TestGrants(t *testing.T) {
	accounts, open := accountsOf{"ann": {Verifier: "old"}}, false
	g := &grantSigner{accounts, "cluster secret", func() bool { return open }}
	soon := time.Now().Add(time.Hour)
	f := func(name, token, user, what string) {
		t.Helper()
		got, err := g.verify(token)
		if (err != nil) != (user == "") || got.user != user || got.what != what {
			t.Errorf("%s: %v %v", name, got, err)
		}
	}
	token := g.token(grant{user: "ann", what: "see page 7", until: soon})
	f("good", token, "ann", "see page 7")
	f("expired", g.token(grant{user: "ann", what: "see page 7", until: time.Now().Add(-time.Second)}), "", "")
	parts, other := strings.Split(token, "."), strings.Split(g.token(grant{user: "ann", what: "see page 8", until: soon.Add(time.Hour)}), ".")
	for i := range parts {
		mixed := append([]string{}, parts...)
		if mixed[i] = other[i]; other[i] != parts[i] {
			f("mixed", strings.Join(mixed, "."), "", "")
		}
	}
	f("rubbish", "grant.....", "", "")
	f("nothing", "", "", "")
	if _, err := (&grantSigner{accounts, "another secret", g.open}).verify(token); err == nil {
		t.Error("a token signed with another secret was accepted")
	}
	accounts["ann"] = auth.Account{Verifier: "new"}
	f("another password", token, "", "")
	accounts["bot"] = auth.Account{ID: "first"}
	token = g.token(grant{user: "bot", what: "x", until: soon})
	f("no password", token, "bot", "x")
	accounts["bot"] = auth.Account{ID: "second"}
	f("the name was reused", token, "", "")
	f("no account", g.token(grant{user: "bob", what: "x", until: soon}), "", "")
	open = true
	f("nobody needs an account", g.token(grant{user: "bob", what: "x", until: soon}), "bob", "x")
}
