package node

import "testing"

// TestCommitDescriptions checks the commits of one table, and who may see their messages.
func TestCommitDescriptions(t *testing.T) {
	t.Parallel()
	conn := connect(t, start(t, testConfig(t)))
	for _, table := range []string{"a", "b"} {
		script(t, conn, "CREATE TABLE "+table+" (id int, day date, KEY (id), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING")
	}
	const a, b = "PUT INTO a VALUES (1, '2024-01-01')", "PUT INTO b VALUES (1, '2024-01-01')"
	script(t, conn, "BEGIN", a, "COMMIT MESSAGE 'first'", b, "BEGIN", a, b, "COMMIT MESSAGE 'both'", b, "CREATE ROLE clerk", "GRANT SELECT ON a TO clerk")
	f := func(both string) {
		t.Helper()
		const commits = "SELECT message FROM system.commits WHERE 'a' = ANY (tables) AND commit >= (SELECT min(sys_from) FROM HISTORY(a))"
		awaitTextRows(t, conn, "SELECT message FROM HISTORY(a) ORDER BY sys_from", "first", both)
		awaitTextRows(t, conn, commits+" ORDER BY commit", "first", both)
		awaitTextRows(t, conn, commits+" ORDER BY commit DESC LIMIT 2", both, "first")
	}
	f("both")
	script(t, conn, "SET ROLE clerk")
	f("NULL")
	awaitTextRows(t, conn, "SELECT max(commit) = (SELECT max(sys_from) FROM HISTORY(a)) FROM system.commits", "t")
}
