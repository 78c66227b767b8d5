package node

import "testing"

// A write that has resolved its table before a swap of names must not commit to the replaced table.
func TestWriteAcrossNameSwap(t *testing.T) {
	n := sharedNode(t)
	writer, other := connect(t, n), connect(t, n)
	const swap = "ALTER TABLE swapped RENAME TO swapped_tmp; ALTER TABLE swapped_old RENAME TO swapped; ALTER TABLE swapped_tmp RENAME TO swapped_old"
	const counts = "SELECT (SELECT count(*) FROM swapped), (SELECT count(*) FROM swapped_old)"
	script(t, other, "CREATE TABLE swapped (n int)", "CREATE TABLE swapped_old (n int)", "INSERT INTO swapped VALUES (1)", "INSERT INTO swapped_old VALUES (1)")
	for _, write := range []string{
		"INSERT INTO swapped VALUES (2)",
		"INSERT INTO swapped SELECT generate_series(1, 20000)",
		"DELETE FROM swapped",
	} {
		script(t, writer, "BEGIN", write)
		script(t, other, swap)
		scripted(t, writer, "COMMIT -- 40001")
		expectAnswer(t, other, counts, "1|1")
	}

	// A transaction's own renames are no conflict.
	script(t, writer, "BEGIN", "INSERT INTO swapped VALUES (2)", swap, "INSERT INTO swapped VALUES (2)", "COMMIT")
	expectAnswer(t, other, counts, "2|2")

	// A statement of its own is repeated. The lock holds it back once it has been planned.
	script(t, other, "BEGIN", "LOCK TABLE swapped")
	done := make(chan error)
	go func() {
		_, err := writer.Exec(t.Context(), "INSERT INTO swapped VALUES (3)")
		done <- err
	}()
	awaitAnswer(t, connect(t, n), "SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 'swapped'::regclass", "1")
	script(t, other, swap, "COMMIT")
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	expectAnswer(t, other, counts, "3|2")
}
