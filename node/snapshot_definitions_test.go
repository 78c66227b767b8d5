package node

import (
	"fmt"
	"testing"
)

// A snapshot sees the columns of its own time, however the snapshot was chosen.
func TestSnapshotSeesItsDefinition(t *testing.T) {
	n := sharedNode(t)
	reader, admin := connect(t, n), connect(t, n)
	for i, change := range []string{
		"ALTER mail TYPE varchar(80)",
		"ALTER id TYPE text USING 'n' || id",
		"ADD score int DEFAULT 7",
		"DROP mail",
		"RENAME mail TO address",
	} {
		for j, model := range []string{"(id int, mail text)", "(k int DEFAULT 0 PRIMARY KEY, id int, mail text) WITH (mode = upsert)"} {
			table, want := fmt.Sprintf("snap_people%d%d", i, j), []string{"1|ann", "0|1|ann"}[j]
			query := "SELECT * FROM " + table
			script(t, admin, "CREATE TABLE "+table+model, "INSERT INTO "+table+" (id, mail) VALUES (1, 'ann')")
			script(t, reader, "BEGIN ISOLATION LEVEL REPEATABLE READ")
			id := one[string](t, reader, "SELECT pg_export_snapshot()")
			script(t, admin, "ALTER TABLE "+table+" "+change)
			expectAnswer(t, reader, query, want)
			expectAnswer(t, reader, "COMMIT; "+query+" AS OF SNAPSHOT '"+id+"'", "COMMIT, "+want)
			expectAnswer(t, reader, "SET LOCAL snapshot = '"+id+"'; "+query, "SET, "+want)

			// pg_dump reads the columns from pg_catalog, which is current, after it has locked the table.
			script(t, reader, "BEGIN ISOLATION LEVEL REPEATABLE READ", "SET TRANSACTION SNAPSHOT '"+id+"'")
			expectAnswer(t, reader, query, want)
			expectAnswer(t, reader, "LOCK "+table+" IN ACCESS SHARE MODE", "ERROR 40001")
			script(t, reader, "ROLLBACK")
		}
	}
}

// A statement that needs the current definition fails instead of reading a rewritten column as NULL.
func TestSnapshotLacksColumn(t *testing.T) {
	n := sharedNode(t)
	conn, admin := connect(t, n), connect(t, n)
	script(t, admin, "CREATE TABLE snap_lacks (id int, mail text)", "INSERT INTO snap_lacks VALUES (1, 'ann')")
	script(t, conn, "BEGIN ISOLATION LEVEL REPEATABLE READ")
	id := one[string](t, conn, "SELECT pg_export_snapshot()")
	script(t, admin, "ALTER TABLE snap_lacks ALTER mail TYPE varchar(80)", "CREATE VIEW snap_view AS SELECT * FROM snap_lacks",
		"CREATE USER snap_reader PASSWORD '"+testPassword+"'", "GRANT SELECT ON snap_lacks TO snap_reader")
	expectAnswer(t, conn, "UPDATE snap_lacks SET id = 2 WHERE mail IS NULL", "ERROR 40001")
	expectAnswer(t, admin, "SELECT mail FROM snap_view AS OF SNAPSHOT '"+id+"'", "ERROR 72000")

	// The transaction's own rows have the new column, and the snapshot's rows have the old one.
	script(t, conn, "ROLLBACK", "DROP VIEW snap_view", "BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT 1")
	script(t, admin, "ALTER TABLE snap_lacks ALTER mail TYPE varchar(40)")
	expectAnswer(t, conn, "INSERT INTO snap_lacks VALUES (2, 'bob'); SELECT count(id) FROM snap_lacks", "INSERT 0 1, 2")
	expectAnswer(t, conn, "SELECT mail FROM snap_lacks", "ERROR 40001")

	// The privileges and masks of the old column are gone, so only the owner can read it.
	other := login(t, n, "snap_reader")
	expectAnswer(t, other, "SELECT mail FROM snap_lacks AS OF SNAPSHOT '"+id+"'", "ERROR 72000")
	expectAnswer(t, other, "SELECT id FROM snap_lacks AS OF SNAPSHOT '"+id+"'", "1")
}

func TestSnapshotStartsAtFirstStatement(t *testing.T) {
	n := sharedNode(t)
	conn, other := connect(t, n), connect(t, n)
	script(t, other, "CREATE TABLE snap_first (id int)", "CREATE TABLE snap_unrelated (id int)")
	for first, want := range map[string]string{
		"SELECT 1":                              "0",
		"SELECT count(*) FROM pg_class":         "0",
		"INSERT INTO snap_unrelated VALUES (1)": "0",
		"SHOW TimeZone":                         "1",
		"LOCK snap_first IN ACCESS SHARE MODE":  "1",
	} {
		script(t, conn, "BEGIN ISOLATION LEVEL REPEATABLE READ", first)
		script(t, other, "INSERT INTO snap_first VALUES (1)")
		if got := answer(conn, "SELECT count(*) FROM snap_first"); got != want {
			t.Errorf("after %s, the transaction sees %s rows, want %s", first, got, want)
		}
		script(t, conn, "ROLLBACK", "TRUNCATE snap_first")
	}

	script(t, conn, "BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT 1")
	script(t, other, "CREATE TABLE snap_later (id int)", "INSERT INTO snap_later VALUES (1)")
	expectAnswer(t, conn, "SELECT count(*) FROM snap_later; COMMIT", "0, COMMIT")
}

func TestExportSnapshot(t *testing.T) {
	n := sharedNode(t)
	exporter, importer := connect(t, n), connect(t, n)
	script(t, exporter, "CREATE TABLE snap_log (id int)", "CREATE TABLE snap_rates (id int PRIMARY KEY) WITH SYSTEM VERSIONING",
		"CREATE TABLE snap_out (id int)", "SELECT * FROM snap_log")
	insert := func(id int) {
		script(t, importer, fmt.Sprintf("INSERT INTO snap_log VALUES (%d); INSERT INTO snap_rates VALUES (%[1]d)", id))
	}
	const counts = "SELECT (SELECT count(*) FROM snap_log), (SELECT count(*) FROM snap_rates)"
	insert(1)
	script(t, exporter, "BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT 1")
	insert(2)
	id := one[string](t, exporter, "SELECT pg_export_snapshot()")
	insert(3)
	script(t, importer, "BEGIN ISOLATION LEVEL REPEATABLE READ", "SET TRANSACTION SNAPSHOT '"+id+"'")
	expectAnswer(t, importer, counts, "1|1")
	expectAnswer(t, importer, "INSERT INTO snap_log VALUES (4); "+counts, "INSERT 0 1, 2|1")
	expectAnswer(t, importer, "SET TRANSACTION SNAPSHOT '"+id+"'", "ERROR 25001")
	script(t, importer, "ROLLBACK")

	// Exporting a table does not count as reading it.
	script(t, exporter, "INSERT INTO snap_out VALUES (1)", "COMMIT")

	// Under READ COMMITTED, the snapshot is that of the exporting statement.
	expectAnswer(t, importer, counts+" AS OF SNAPSHOT '"+one[string](t, exporter, "SELECT pg_export_snapshot()")+"'", "3|3")
}
