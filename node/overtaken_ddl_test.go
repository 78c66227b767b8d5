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
	for own, want := range map[string]string{"GRANT SELECT ON public.vault TO bob": "40001", "SELECT 1": "42501"} {
		for _, portal := range []string{"named", ""} {
			run(t, f.admin, "GRANT SELECT ON vault TO eve WITH GRANT OPTION")
			run(t, f.eve, "BEGIN", own)
			wire.Send(&pgproto3.Parse{Query: "SELECT pin FROM public.vault, generate_series(1, 3)"})
			wire.Send(&pgproto3.Bind{DestinationPortal: portal})
			before := fetch(portal)
			run(t, f.admin, "REVOKE ALL ON vault FROM eve CASCADE")
			if after := fetch(portal); before != "" || after != want {
				t.Errorf("%s: portal %q: got %q before the REVOKE and %q after it, want only %s after it", own, portal, before, after, want)
			}
			run(t, f.eve, "ROLLBACK")
		}
	}
}

func TestPreparedWriteLosesRolledBackPrivilege(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE writers", "GRANT ALL ON vault TO writers", "GRANT writers TO eve WITH ADMIN OPTION, INHERIT FALSE")
	const update = "UPDATE vault SET pin = pin RETURNING pin"
	for i, sql := range []string{update, "COPY (" + update + ") TO STDOUT", "EXPLAIN ANALYZE " + update, "WITH u AS (" + update + ") TABLE u"} {
		name := "p" + strconv.Itoa(i)
		run(t, f.eve, "BEGIN", "GRANT writers TO eve WITH INHERIT TRUE")
		if _, err := f.eve.PgConn().Prepare(t.Context(), name, sql, nil); err != nil {
			t.Fatal(err)
		}
		run(t, f.eve, "ROLLBACK")
		if _, err := f.eve.PgConn().ExecPrepared(t.Context(), name, nil, nil, nil).Close(); err == nil || !strings.Contains(err.Error(), "42501") {
			t.Errorf("%s: got %v, want 42501", sql, err)
		}
	}
}

// DDL refers to roles and schemas by name, and can commit long after it was authorized.
func TestOvertakenDDLCannotCommit(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE bob", "ALTER ROLE eve CREATEROLE", "GRANT CREATE ON SCHEMA eve TO PUBLIC")
	const (
		own      = "CREATE ROLE @; GRANT @ TO eve WITH ADMIN OPTION;"
		recreate = "DROP ROLE @; CREATE ROLE @"
	)
	for i, c := range []struct{ setup, own, other string }{
		{own, "GRANT @ TO bob", recreate},
		{own, "GRANT @ TO bob", "REVOKE ADMIN OPTION FOR @ FROM eve"},
		{own + "CREATE VIEW eve.@ AS TABLE vault; ALTER VIEW eve.@ OWNER TO eve", "ALTER VIEW eve.@ OWNER TO @", recreate},
		{own, "SET LOCAL ROLE @; CREATE VIEW eve.@ AS TABLE vault", recreate},
		{"CREATE ROLE @", "GRANT USAGE ON SCHEMA eve TO @", recreate},
		{"CREATE ROLE @; CREATE TABLE @ (n int); ALTER TABLE @ OWNER TO eve", "CREATE POLICY p ON @ TO @ USING (true)", recreate},
		{own + "CREATE TABLE @ (n int); ALTER TABLE @ OWNER TO @", "GRANT SELECT ON @ TO eve", "REVOKE @ FROM eve"},
		{"ALTER ROLE eve SUPERUSER", "CREATE ROLE @ SUPERUSER", "ALTER ROLE eve NOSUPERUSER"},
		{own, "DROP ROLE @", "ALTER ROLE @ SUPERUSER"},
		{own + "GRANT @ TO bob", "DROP ROLE @", "ALTER ROLE bob SET attribute.region = '@'"},
		{"CREATE SCHEMA @ AUTHORIZATION eve", "CREATE FUNCTION @.f() RETURNS int LANGUAGE sql AS 'SELECT 1'", "DROP SCHEMA @; CREATE SCHEMA @"},
		{"CREATE SCHEMA @ AUTHORIZATION eve", "CREATE TABLE @.t (n int)", "DROP SCHEMA @; CREATE SCHEMA @"},
		{"CREATE TABLE @ (n int); ALTER TABLE @ OWNER TO eve", "ALTER TABLE @ ALTER n TYPE text", "CREATE MASK m ON @ (n) AS NULL"},
		{"CREATE TABLE @ (n int); ALTER TABLE @ OWNER TO eve", "CREATE MASK m ON @ (n) AS NULL", "ALTER TABLE @ ALTER n TYPE text"},
	} {
		for j, next := range []string{"SELECT 1", "COMMIT"} {
			named := strings.NewReplacer("@", "t"+strconv.Itoa(2*i+j)).Replace
			run(t, f.admin, named(c.setup))
			run(t, f.eve, "BEGIN", named(c.own))
			run(t, f.admin, named(c.other))
			if got := answer(f.eve, next); got != "ERROR 40001" {
				t.Errorf("%s, overtaken by %s: %s: got %s, want 40001", c.own, c.other, next, got)
			}
			run(t, f.eve, "ROLLBACK")
		}
	}

	// A new table exists before the commit, unlike the roles and the schema that it depends on.
	run(t, f.admin, "BEGIN", "CREATE ROLE fresh", "GRANT fresh TO admin", "CREATE TABLE first (n int)", "CREATE SCHEMA fresh", "CREATE TABLE fresh.t (n int)", "COMMIT")

	// Changes that take nothing away are no conflict.
	run(t, f.eve, "BEGIN", "GRANT USAGE ON SCHEMA eve TO bob")
	run(t, f.admin, "CREATE ROLE unrelated", "GRANT unrelated TO eve, bob", "ALTER ROLE eve PASSWORD 'another password'")
	run(t, f.eve, "COMMIT")
	run(t, f.admin, "CREATE ROLE a", "CREATE ROLE b IN ROLE a", "CREATE ROLE c IN ROLE a, b", "BEGIN", "DROP ROLE a, b", "COMMIT")
}

func TestAlterTableOutlivesUnrelatedRole(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE passing", "GRANT passing TO eve", "SELECT pg_advisory_lock(1)")
	run(t, f.eve, "CREATE TABLE eve.own AS SELECT 1 AS n")
	altered := answerBlocked(t, f.eve, f.admin, "ALTER TABLE eve.own ALTER n TYPE boolean USING pg_advisory_xact_lock(n) IS NULL")
	run(t, f.admin, "DROP ROLE passing", "SELECT pg_advisory_unlock(1)")
	if got := altered(); got != "ALTER TABLE" {
		t.Errorf("got %s, want a successful retry", got)
	}
}

func TestOvertakenDDLEndsRunningQuery(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE bob", "GRANT SELECT ON vault TO eve WITH GRANT OPTION", "SELECT pg_advisory_lock(4711)")
	run(t, f.eve, "BEGIN", "DECLARE c CURSOR FOR SELECT pin, pg_advisory_xact_lock(pin) FROM vault, generate_series(1, 3)",
		"SAVEPOINT s", "GRANT SELECT ON vault TO bob")
	fetched := answerBlocked(t, f.eve, f.admin, "FETCH 1 FROM c")
	run(t, f.admin, "REVOKE ALL ON vault FROM eve CASCADE", "SELECT pg_advisory_unlock(4711)")
	if got := fetched(); got != "ERROR 40001" {
		t.Errorf("got %s, want 40001", got)
	}
	run(t, f.eve, "ROLLBACK TO s")
	f.expect(f.eve, "FETCH 1 FROM c", "ERROR 55000")
}

// An uncommitted TRUNCATE does not hold off writers, and its commit removes their rows too.
func TestTruncateNeedsPrivilegeAtCommit(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "GRANT TRUNCATE ON vault TO eve")
	run(t, f.eve, "BEGIN", "TRUNCATE vault")
	run(t, f.admin, "REVOKE TRUNCATE ON vault FROM eve", "INSERT INTO vault VALUES (1)")
	f.expect(f.eve, "COMMIT", permissionDenied)
	f.expect(f.admin, "SELECT count(*) FROM vault", "2")

	// The transaction's own GRANT of a role does not keep that role's privilege.
	run(t, f.admin, "CREATE ROLE cleaners", "GRANT TRUNCATE ON vault TO cleaners", "GRANT cleaners TO eve WITH ADMIN OPTION, INHERIT FALSE")
	run(t, f.eve, "BEGIN", "GRANT cleaners TO eve WITH INHERIT TRUE", "TRUNCATE vault")
	run(t, f.admin, "REVOKE TRUNCATE ON vault FROM cleaners")
	f.expect(f.eve, "COMMIT", permissionDenied)
	run(t, f.admin, "GRANT TRUNCATE ON vault TO cleaners")
	run(t, f.eve, "BEGIN", "GRANT cleaners TO eve WITH INHERIT TRUE", "TRUNCATE vault", "COMMIT")

	// The transaction itself may give up the privilege.
	run(t, f.eve, "CREATE TABLE eve.own (n int)", "BEGIN", "TRUNCATE eve.own", "REVOKE ALL ON eve.own FROM eve", "COMMIT")
}

func TestDDLNeedsOperateAtCommit(t *testing.T) {
	f := newAccessFixture(t, nil)
	const grant, revoke = "GRANT OPERATE ON DATABASE alluvium TO eve", "REVOKE OPERATE ON DATABASE alluvium FROM eve"
	run(t, f.admin, "CREATE TABLE rates (k int PRIMARY KEY) WITH SYSTEM VERSIONING", "CREATE HOLD audit ON rates REASON 'test'", grant)
	run(t, f.eve, "BEGIN", "DROP HOLD audit")
	run(t, f.admin, revoke)
	f.expect(f.eve, "COMMIT", "ERROR 40001")

	// The privilege can also come from the transaction itself.
	run(t, f.admin, "BEGIN", grant, "SET LOCAL ROLE eve", "DROP HOLD audit", "COMMIT")
}
