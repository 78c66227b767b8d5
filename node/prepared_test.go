package node

import (
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestPreparedCopyRechecksPrivileges(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	n := startSecuredNode(t, func(c *Config) { c.CopyDir = dir })
	admin := login(t, n, "admin")
	run(t, admin, "CREATE TABLE t AS SELECT 1 AS a", "GRANT ALL ON t TO PUBLIC", "CREATE ROLE guest",
		"CREATE USER ann SUPERUSER PASSWORD '"+testPassword+"'")
	ann := login(t, n, "ann")
	copies := []string{
		"COPY t TO 'file://" + dir + "/csv/' (FORMAT csv)",
		"COPY t TO 'file://" + dir + "/iceberg/' (FORMAT iceberg)",
		"COPY t FROM 'file://" + dir + "/csv/' (FORMAT csv)",
	}
	for i, sql := range copies {
		if _, err := ann.PgConn().Prepare(t.Context(), strconv.Itoa(i), sql, nil); err != nil {
			t.Fatal(err)
		}
	}
	check := func(want string) {
		t.Helper()
		for i, sql := range copies {
			if err := ann.PgConn().ExecPrepared(t.Context(), strconv.Itoa(i), nil, nil, nil).Read().Err; sqlState(err) != want {
				t.Errorf("%s: %v, want SQLSTATE %q", sql, err, want)
			}
		}
	}
	run(t, ann, "SET ROLE guest")
	check("42501")
	run(t, ann, "RESET ROLE", "ALTER TABLE t ADD b int")
	check("")
	run(t, admin, "ALTER ROLE ann NOSUPERUSER")
	check("42501")
}

func TestExplainEmptyPreparedStatement(t *testing.T) {
	conn := connect(t, sharedNode(t))
	if _, err := conn.PgConn().Prepare(t.Context(), "blank", "", nil); err != nil {
		t.Fatal(err)
	}
	scripted(t, conn, "EXPLAIN EXECUTE blank -- 0A000")
}
