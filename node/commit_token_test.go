package node

import "testing"

func TestRetryWithTokenDuplicatesNoRows(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "CREATE TABLE retried_log (n int)", "CREATE TABLE retried (k int PRIMARY KEY) WITH SYSTEM VERSIONING")
	const ddl, insert, put = "COMMENT ON TABLE retried_log IS 'log'", "INSERT INTO retried_log VALUES (1)", "PUT INTO retried VALUES (1)"
	script(t, conn, "BEGIN", insert, ddl, put)
	expectAnswer(t, conn, "COMMIT TOKEN 'retried'", "ERROR 0A000")
	for range 2 {
		script(t, conn, "BEGIN", ddl, insert, put, "COMMIT TOKEN 'retried'")
	}
	expectAnswer(t, conn, "SELECT count(*) FROM retried_log", "1")
	script(t, conn, "DROP TABLE retried_log, retried")
}
