package node

import (
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// The checks of constraints read and write tables without privileges, and are planned while their statement runs.
func TestConstraintChecksStayOnTheirTable(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "GRANT CREATE ON SCHEMA public TO eve", "CREATE TABLE orders AS SELECT 1 AS k")
	other := login(t, f.n, "eve")
	run(t, f.eve, "SET search_path = public")
	run(t, other, "SET search_path = public")
	for i, c := range []struct{ setup, statement, byEve, byAdmin string }{
		{
			"CREATE TABLE @ (k int PRIMARY KEY); INSERT INTO @ VALUES (2)", "COPY @ FROM STDIN",
			"ALTER TABLE @ RENAME TO @_old; CREATE VIEW @ AS SELECT 's' AS _segment, 1::bigint AS _row, ('x' || pin)::int AS k FROM vault", "",
		},
		{
			"CREATE TABLE @_parent (k int PRIMARY KEY); CREATE TABLE @ (k int REFERENCES @_parent)", "COPY @ FROM STDIN",
			"ALTER TABLE @_parent RENAME TO @_old", "CREATE TABLE @_parent AS SELECT pin AS k FROM vault",
		},
		{
			"CREATE TABLE @_parent (k int PRIMARY KEY); INSERT INTO @_parent VALUES (1);" +
				"CREATE TABLE @ (k int CONSTRAINT f REFERENCES @_parent ON DELETE CASCADE); INSERT INTO @ VALUES (1)",
			"BEGIN; DELETE FROM @_parent WHERE pg_advisory_xact_lock(k) IS NOT NULL; COMMIT",
			"ALTER TABLE @ DROP CONSTRAINT f; ALTER TABLE @ RENAME TO @_old", "ALTER TABLE orders RENAME TO @",
		},
	} {
		named := strings.NewReplacer("@", "t"+strconv.Itoa(i)).Replace
		run(t, f.eve, named(c.setup))
		replace := func() {
			run(t, other, named(c.byEve))
			run(t, f.admin, named(c.byAdmin))
		}
		var got string
		if strings.HasPrefix(c.statement, "COPY") {
			got = copyAfter(f, named(c.statement), replace)
		} else {
			run(t, other, "SELECT pg_advisory_lock(1)")
			result := answerBlocked(t, f.eve, f.admin, named(c.statement))
			replace()
			run(t, other, "SELECT pg_advisory_unlock(1)")
			got = strings.TrimPrefix(result(), "ERROR ")
			run(t, f.eve, "ROLLBACK")
		}
		if got != "40001" {
			t.Errorf("%s: got %q, want 40001", named(c.byEve), got)
		}
	}
	f.expect(f.admin, "TABLE t2", "1")
}

// copyAfter starts a COPY FROM STDIN as eve, calls meanwhile, and then sends the row 1. It returns the SQLSTATE, or "".
func copyAfter(f *accessFixture, statement string, meanwhile func()) (state string) {
	wire := f.eve.PgConn().Frontend()
	wire.Send(&pgproto3.Query{String: statement})
	for {
		if err := wire.Flush(); err != nil {
			f.Fatal(err)
		}
		m, err := wire.Receive()
		switch m := m.(type) {
		case nil:
			f.Fatal(err)
		case *pgproto3.CopyInResponse:
			meanwhile()
			wire.Send(&pgproto3.CopyData{Data: []byte("1\n")})
			wire.Send(&pgproto3.CopyDone{})
		case *pgproto3.ErrorResponse:
			state = m.Code
		case *pgproto3.ReadyForQuery:
			return state
		}
	}
}
