package node

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestTemporalKeyConflicts commits a transaction after another session has written to its table.
// Small commits record the hashes of their keys for conflict detection. Large commits do not, so
// their conflicts are found by searching the stored rows.
func TestTemporalKeyConflicts(t *testing.T) {
	testutil.SlowUnlessRace(t)
	t.Parallel()
	for _, buckets := range []string{"1", "5"} {
		t.Run(buckets+" buckets", func(t *testing.T) { testTemporalKeyConflicts(t, buckets) })
	}
}

func testTemporalKeyConflicts(t *testing.T, buckets string) {
	n := start(t, testConfig(t))
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE px (id numeric, venue char(3), price int, day date, KEY (id, venue), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING WITH (buckets = "+buckets+")",
		"CREATE TABLE notes (n int)")
	put := func(from, to int) string {
		return fmt.Sprintf("PUT INTO px SELECT i + 0.00, 'X', 0, '2024-01-01' FROM generate_series(%d, %d) i", from, to)
	}
	const conflict, update = "40001", "UPDATE px SET price = price + 1 WHERE id = 10"
	commit := func(want string, what ...string) {
		t.Helper()
		if _, err := a.Exec(t.Context(), "COMMIT"); sqlState(err) != want {
			t.Errorf("%q: %v, want SQLSTATE %q", what, err, want)
		}
	}
	f := func(mine, other, want string) {
		t.Helper()
		script(t, a, "DELETE FROM px WHERE id = 10; PUT INTO px VALUES (10, 'X', 0, '2024-01-01')", "BEGIN", mine)
		script(t, b, other)
		commit(want, mine, other)
	}
	for _, mine := range []string{
		update,
		"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; DELETE FROM px WHERE id = 10",
		"INSERT INTO px VALUES (10, 'X', 1, '2024-02-01')",
		"INSERT INTO px VALUES (10, 'X', 1, '2024-01-01') ON CONFLICT (id, venue) DO UPDATE SET price = px.price + 1",
		"MERGE INTO px USING (VALUES (10)) v (id) ON px.id = v.id WHEN MATCHED THEN DELETE",
		"SELECT id::text FROM px p WHERE id = 10 ORDER BY id FOR UPDATE; INSERT INTO notes VALUES (1)",
	} {
		f(mine, put(11, 12), "")
		f(mine, put(10, 11), conflict)
		f(mine, put(11, 4200), "")
		f(mine, put(10, 4200), conflict)
	}
	post(t, n, "/tables/px/forceCommit", "")
	f(update, "PUT INTO px VALUES (10, 'Y', 0, '2024-01-01')", "")
	f(update+"; SET LOCAL search_path = ''", put(11, 4200), "")
	f(update, "DELETE FROM px WHERE id = 10", conflict)
	f("UPDATE px SET price = 1", put(1, 1), "")
	f("UPDATE px SET price = 1", put(4200, 4200), conflict)
	f("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; "+update, put(11, 11), conflict)
	f(update, "TRUNCATE px; "+put(11, 11), conflict)

	// A statement does not conflict with a commit that it has seen.
	script(t, a, put(10, 11), "BEGIN", update)
	script(t, b, "UPDATE px SET price = 5 WHERE id = 11")
	script(t, a, "UPDATE px SET price = price + 1 WHERE id = 11")
	commit("")
	awaitTextRows(t, a, "SELECT price FROM px ORDER BY id", "1", "6")

	// Conflict detection works without SELECT privilege on all key columns. In that case, however,
	// FOR UPDATE conflicts with any write to the table.
	script(t, a, "CREATE ROLE clerk", "GRANT SELECT (id, price), UPDATE ON px TO clerk", "GRANT INSERT ON notes TO clerk")
	f("SET LOCAL ROLE clerk; "+update, put(11, 4200), "")
	f("SET LOCAL ROLE clerk; SELECT price FROM px WHERE id = 10 FOR UPDATE; INSERT INTO notes VALUES (1)", put(11, 11), conflict)
	f(update, "ALTER TABLE px ADD COLUMN note text", conflict)
}

// The snapshot has narrower keys than the table, so the lock covers the whole table.
func TestForUpdateAfterKeyWasWidened(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE widened_key (k int, KEY (k)) WITH SYSTEM VERSIONING", "PUT INTO widened_key VALUES (1)",
		"BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE widened_key")
	script(t, b, "ALTER TABLE widened_key ALTER k TYPE bigint")
	script(t, a, "SELECT k FROM widened_key FOR UPDATE")
	script(t, b, "PUT INTO widened_key VALUES (1)")
	script(t, a, "PUT INTO widened_key VALUES (2)")
	if _, err := a.Exec(t.Context(), "COMMIT"); sqlState(err) != "40001" {
		t.Errorf("the commit has ignored a write to the locked key: %v", err)
	}
}
