package node

import (
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// A transaction sees its own DDL on top of the latest catalog. That must not show it what another session has since
// created or revoked.
func TestOvertakenDDLRevealsNothing(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE bob", "GRANT CREATE ON SCHEMA public TO eve")
	run(t, f.eve, "SET search_path = public")
	const secret = "CREATE TABLE @ AS TABLE vault;"
	for i, c := range []struct{ setup, own, other string }{
		{"SELECT 1", "CREATE TABLE @ (pin int)", secret},
		{"CREATE TABLE @_own (pin int); ALTER TABLE @_own OWNER TO eve", "ALTER TABLE @_own RENAME TO @", secret},
		{"SELECT 1", "CREATE MATERIALIZED VIEW @ AS SELECT 1 AS pin", secret},
		{"CREATE TABLE @ (pin int); ALTER TABLE @ OWNER TO eve", "ALTER TABLE @ ADD n int", "ALTER TABLE @ RENAME TO @_old;" + secret},
		{secret + "GRANT SELECT ON @ TO eve WITH GRANT OPTION", "GRANT SELECT ON @ TO bob", "REVOKE ALL ON @ FROM eve CASCADE"},
		{secret + "ALTER TABLE @ OWNER TO eve", "GRANT SELECT ON @ TO bob", "ALTER TABLE @ OWNER TO admin"},
		{secret + "CREATE ROLE @; GRANT SELECT ON @ TO @; GRANT @ TO eve", "ALTER ROLE eve PASSWORD 'another password'", "REVOKE @ FROM eve"},
		{
			secret + "CREATE ROLE @; GRANT SELECT ON @ TO @; GRANT @ TO eve; ALTER ROLE eve CREATEROLE; CREATE ROLE @_own; GRANT @_own TO eve WITH ADMIN OPTION",
			"DROP ROLE @_own", "REVOKE @ FROM eve",
		},
		{
			"CREATE VIEW @ AS SELECT 1 AS pin; ALTER VIEW @ OWNER TO eve", "CREATE OR REPLACE VIEW @ AS SELECT pin FROM vault",
			"ALTER VIEW @ OWNER TO admin; GRANT SELECT ON @ TO eve",
		},
	} {
		named := strings.NewReplacer("@", "t"+strconv.Itoa(i)).Replace
		run(t, f.admin, named(c.setup))
		run(t, f.eve, "BEGIN", "SAVEPOINT before", named(c.own), "SAVEPOINT after")
		run(t, f.admin, named(c.other))
		for _, read := range []string{"TABLE @", "COPY @ TO STDOUT", "EXPLAIN TABLE @"} {
			f.expect(f.eve, named(read), "ERROR 40001")
			run(t, f.eve, "ROLLBACK TO after")
		}
		run(t, f.eve, "ROLLBACK TO before", "SELECT 1", "COMMIT")
	}

	// Unrelated changes are no conflict.
	run(t, f.eve, "BEGIN", "CREATE TABLE own AS SELECT 1")
	run(t, f.admin, "CREATE TABLE unrelated (n int)", "GRANT SELECT ON vault TO bob")
	run(t, f.eve, "TABLE own", "COMMIT")
}

func TestOvertakenDDLEndsSuspendedPortal(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE bob")
	wire := f.eve.PgConn().Frontend()
	fetch := func(portal string) (state string) {
		wire.Send(&pgproto3.Execute{Portal: portal, MaxRows: 1})
		wire.Send(&pgproto3.Sync{})
		for err := wire.Flush(); ; {
			var m pgproto3.BackendMessage
			if err == nil {
				m, err = wire.Receive()
			}
			switch m := m.(type) {
			case nil:
				t.Fatal(err)
			case *pgproto3.ErrorResponse:
				state = m.Code
			case *pgproto3.ReadyForQuery:
				return state
			}
		}
	}
	for _, portal := range []string{"named", ""} {
		run(t, f.admin, "GRANT SELECT ON vault TO eve WITH GRANT OPTION")
		run(t, f.eve, "BEGIN", "GRANT SELECT ON public.vault TO bob")
		wire.Send(&pgproto3.Parse{Query: "SELECT pin FROM public.vault, generate_series(1, 3)"})
		wire.Send(&pgproto3.Bind{DestinationPortal: portal})
		before := fetch(portal)
		run(t, f.admin, "REVOKE ALL ON vault FROM eve CASCADE")
		if after := fetch(portal); before != "" || after != "40001" {
			t.Errorf("portal %q: got %q before the REVOKE and %q after it, want only 40001 after it", portal, before, after)
		}
		run(t, f.eve, "ROLLBACK")
	}
}
