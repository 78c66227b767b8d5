package node

import "testing"

func TestUpsertOfRowThatCTEHasWritten(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "CREATE TABLE twice_written (k int PRIMARY KEY, v int) WITH (mode = upsert)", "INSERT INTO twice_written VALUES (1, 0)")
	for _, first := range []string{"UPDATE twice_written SET v = 1", "INSERT INTO twice_written VALUES (1, 1)", "INSERT INTO twice_written VALUES (2, 1)"} {
		upsert := "WITH u AS (" + first + " RETURNING k) INSERT INTO twice_written SELECT k, 2 FROM u"
		expectAnswer(t, conn, upsert, "ERROR 21000")
		expectAnswer(t, conn, upsert+" ON CONFLICT (k) DO UPDATE SET v = excluded.v", "ERROR 21000")
	}
	script(t, conn, "BEGIN", "INSERT INTO twice_written VALUES (2, 0)",
		"WITH u AS (UPDATE twice_written SET v = 3 WHERE k = 1) INSERT INTO twice_written VALUES (2, 4)", "COMMIT")
	expectAnswer(t, conn, "SELECT v FROM twice_written ORDER BY k", "3, 4")
	script(t, conn, "DROP TABLE twice_written")
}
