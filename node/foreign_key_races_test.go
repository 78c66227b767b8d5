package node

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestUpsertOfReferencedKeySurvivesConcurrentDelete(t *testing.T) {
	n := sharedNode(t)
	conn, other := connect(t, n), connect(t, n)
	script(t, other, "CREATE TABLE upserted (id int PRIMARY KEY, v int)", "CREATE TABLE upserted_refs (id int REFERENCES upserted)",
		"INSERT INTO upserted VALUES (1, 1)", "SELECT pg_advisory_lock(7301)")
	// The lock stops the statement after it has taken its snapshot.
	done := make(chan string, 1)
	go func() {
		done <- answer(conn, `INSERT INTO upserted SELECT 1, 2 FROM (SELECT count(*) AS n FROM upserted_refs) s
			WHERE pg_advisory_lock(7301 + n) IS NOT NULL ON CONFLICT (id) DO UPDATE SET id = excluded.id, v = excluded.v RETURNING v`)
	}()
	testutil.Eventually(t, func() error {
		if got := answer(other, "SELECT count(*) FROM pg_locks WHERE objid = 7301 AND NOT granted"); got != "1" {
			return fmt.Errorf("%s sessions wait for the lock", got)
		}
		return nil
	})
	script(t, other, "DELETE FROM upserted", "SELECT pg_advisory_unlock(7301)")
	if got := <-done; got != "2" {
		t.Errorf("the upsert returned %q, want 2", got)
	}
	expectAnswer(t, other, "SELECT v FROM upserted", "2")
	script(t, other, "DROP TABLE upserted_refs, upserted")
}

func TestCascadeStaysInsideTheSnapshot(t *testing.T) {
	n := sharedNode(t)
	conn, other := connect(t, n), connect(t, n)
	script(t, conn, "CREATE TABLE cascading (id int PRIMARY KEY)",
		"CREATE TABLE cascaded (id int PRIMARY KEY, parent int REFERENCES cascading ON UPDATE CASCADE ON DELETE CASCADE, v int)",
		"INSERT INTO cascading VALUES (1), (2)", "INSERT INTO cascaded VALUES (1, 1, 0), (2, 2, 0)")
	begin := func() {
		script(t, conn, "BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE cascaded")
		script(t, other, "UPDATE cascaded SET v = v + 1 WHERE id = 1")
	}
	for _, change := range []string{"UPDATE cascading SET id = 3 WHERE id = 1", "DELETE FROM cascading WHERE id = 1"} {
		begin()
		expectAnswer(t, conn, change, "ERROR 40001")
		script(t, conn, "ROLLBACK")
	}
	begin()
	script(t, conn, "INSERT INTO cascaded VALUES (3, 2, 0)", "UPDATE cascading SET id = 4 WHERE id = 2", "UPDATE cascading SET id = 5 WHERE id = 4", "COMMIT")
	expectAnswer(t, conn, "SELECT parent FROM cascaded ORDER BY id", "1, 5, 5")
	script(t, conn, "DROP TABLE cascaded, cascading")
}

func TestDeleteMeetsForeignKeyOfNewTable(t *testing.T) {
	n := sharedNode(t)
	conn, other := connect(t, n), connect(t, n)
	script(t, conn, "CREATE TABLE pruned_parent (id int PRIMARY KEY)", "INSERT INTO pruned_parent VALUES (1), (2)",
		"BEGIN", "DELETE FROM pruned_parent WHERE id = 1",
		"CREATE TABLE pruned_parent_refs (id int REFERENCES pruned_parent)", "INSERT INTO pruned_parent_refs VALUES (2)")
	script(t, other, "BEGIN", "DELETE FROM pruned_parent WHERE id = 2")
	// The foreign key conflicts with the other session's delete, but not with that of its own transaction.
	script(t, conn, "COMMIT")
	expectAnswer(t, other, "COMMIT", "ERROR 40001")
	expectAnswer(t, other, "SELECT id FROM pruned_parent", "2")
	script(t, other, "DROP TABLE pruned_parent_refs, pruned_parent")
}
