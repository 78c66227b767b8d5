package session_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/auth"
)

func TestRoleLimits(t *testing.T) {
	e := testengine.NewWritable(t, session.Config{})
	mustAsk(t, openSession(t, e, session.Options{}), `
		CREATE USER root SUPERUSER; CREATE ROLE shop; CREATE ROLE reports; CREATE ROLE unlimited; CREATE USER other;
		CREATE USER ann NOINHERIT IN ROLE shop, reports, unlimited; CREATE USER bob IN ROLE shop;
		ALTER DATABASE alluvium SET statement_timeout = '5min';
		ALTER ROLE shop SET statement_timeout = '1min'; ALTER ROLE shop SET memory_limit = '64MB'; ALTER ROLE shop SET timezone = 'Asia/Tokyo';
		ALTER ROLE reports SET statement_timeout = '2min'; ALTER ROLE unlimited SET statement_timeout = 0;
		ALTER ROLE bob SET statement_timeout = '3min'`)
	ann, token := &auth.Principal{User: "ann"}, &auth.Principal{User: "token:acme", External: true, Token: true, Roles: []string{"shop"}}
	// f checks the value of statement_timeout after sql, or the SQLSTATE of sql or the login.
	f := func(p *auth.Principal, params map[string]string, sql, want string) {
		t.Helper()
		s, err := e.Open(session.Options{User: p.User, Principal: p, Database: testengine.Database, Params: params})
		if err == nil {
			defer s.Close()
			_, err = ask(s, sql)
		}
		got := sqlerr.Code(err)
		if err == nil {
			got = mustAsk(t, s, "SHOW statement_timeout")
		}
		if got != want {
			t.Errorf("%s with %v: %s: got %s (error: %v), want %s", p.User, params, sql, got, err, want)
		}
	}
	const denied = sqlerr.InsufficientPrivilege
	f(&auth.Principal{User: "other"}, nil, "", "5min")
	f(&auth.Principal{User: "bob"}, nil, "", "3min")
	f(&auth.Principal{User: "root"}, nil, "SET statement_timeout = '1h'", "1h")
	for _, p := range []*auth.Principal{ann, token} {
		f(p, nil, "", "1min")
		f(p, nil, "SET statement_timeout = '30s'", "30s")
		f(p, nil, "SET statement_timeout = '30s'; RESET statement_timeout", "1min")
		f(p, nil, "SET statement_timeout = 0", "1min")
		f(p, nil, "SET statement_timeout = '61s'", denied)
		f(p, nil, "SET memory_limit = '1GB'", denied)
		f(p, nil, "RESET ALL; DISCARD ALL; SET statement_timeout = '1h'", denied)
		f(p, nil, "BEGIN; SAVEPOINT s; ROLLBACK TO s; SET LOCAL statement_timeout = '1h'", denied)
		f(p, nil, "SELECT set_config('Statement_Timeout', '1h', false)", denied)
		f(p, nil, "ALTER ROLE shop RESET ALL", denied)
		f(p, map[string]string{"statement_timeout": "30s"}, "", "30s")
		f(p, map[string]string{"statement_timeout": "1h"}, "", denied)
		f(p, map[string]string{"options": "-c statement-timeout=1h"}, "", denied)
	}
	f(ann, nil, "SET ROLE unlimited; SET statement_timeout = '1h'", denied)
	f(ann, nil, "ALTER ROLE ann SET statement_timeout = '1h'", denied)
	if got := mustAsk(t, openSession(t, e, session.Options{User: "ann", Principal: ann}), "SHOW timezone"); got != "UTC" {
		t.Errorf("a setting that is not a limit was inherited: %s", got)
	}
}
