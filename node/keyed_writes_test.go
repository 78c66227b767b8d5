package node

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

// Transactions conflict only over the keys that they share, and then with 40001.
func TestKeyConflicts(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	f := func(first, concurrent, rest string) {
		t.Helper()
		scripted(t, a, first)
		scripted(t, b, concurrent)
		scripted(t, a, rest+"\nROLLBACK")
	}
	scripted(t, a, `
CREATE TABLE kc_shops (id int PRIMARY KEY, name text)
CREATE TABLE kc_sales (shop int REFERENCES kc_shops)
INSERT INTO kc_shops VALUES (1), (2), (3), (4)`)
	f("BEGIN; INSERT INTO kc_sales VALUES (1)", "UPDATE kc_shops SET id = id, name = 'b'", "COMMIT")
	f("BEGIN; INSERT INTO kc_sales VALUES (2)", "UPDATE kc_shops SET name = 'c'\nDELETE FROM kc_shops WHERE id = 2", "COMMIT -- 40001")
	f("BEGIN; INSERT INTO kc_sales VALUES (3)", "UPDATE kc_shops SET id = 2 WHERE id = 3", "COMMIT -- 40001\nINSERT INTO kc_sales VALUES (2)")
	f("BEGIN; CREATE TABLE kc_new (shop int REFERENCES kc_shops); INSERT INTO kc_new VALUES (4)", "DELETE FROM kc_shops WHERE id = 4", "COMMIT -- 40001")
	const snapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM kc_shops"
	f(snapshot, "UPDATE kc_shops SET name = 'd'", "UPDATE kc_shops SET id = id -- 40001")
	f(snapshot, "INSERT INTO kc_shops VALUES (9)", "INSERT INTO kc_shops VALUES (9) -- 23505")
	f("BEGIN; INSERT INTO kc_sales VALUES (1)", "TRUNCATE kc_shops CASCADE", "COMMIT -- 40001")
	f("BEGIN; INSERT INTO kc_shops SELECT generate_series(1, 140000)", "INSERT INTO kc_shops VALUES (-1)", "COMMIT")
}

// A deleted key and a new reference to it conflict even if the transactions use different definitions
// of the foreign key.
func TestKeyConflictsAcrossAlter(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	const remove, refer = "DELETE FROM ka_parent WHERE id = 1", "INSERT INTO ka_child VALUES (1)"
	f := func(keyType, first, concurrent, commit string) {
		t.Helper()
		scripted(t, a, "CREATE TABLE ka_parent (id "+keyType+` PRIMARY KEY)
CREATE TABLE ka_child (id smallint CONSTRAINT ka_key REFERENCES ka_parent)
INSERT INTO ka_parent VALUES (1), (2)
BEGIN
`+first)
		scripted(t, b, concurrent)
		scripted(t, a, commit+"\nDROP TABLE ka_child, ka_parent")
	}
	f("int", remove, "ALTER TABLE ka_child RENAME CONSTRAINT ka_key TO ka_renamed\n"+refer, "COMMIT -- 40001")
	for _, types := range [][2]string{{"int", "numeric"}, {"smallint", "real"}, {"real", "float8"}, {"numeric(9,2)", "numeric(30,2)"}} {
		widen := "ALTER TABLE ka_parent ALTER id TYPE " + types[1] + "\n"
		f(types[0], remove, widen+refer, "COMMIT -- 40001")
		f(types[0], refer, widen+remove, "COMMIT -- 40001")
		f(types[0], refer, widen+"DELETE FROM ka_parent WHERE id = 2", "COMMIT")
	}
}

// A pipeline of INSERTs has the results of running them one by one.
func TestPipelinedInserts(t *testing.T) {
	ctx, conn := context.Background(), connect(t, sharedNode(t))
	scripted(t, conn, "CREATE TABLE pipelined (k int PRIMARY KEY, n int DEFAULT 1, boss int)\nINSERT INTO pipelined VALUES (2)")
	f := func(clause, want string, keys ...int) {
		t.Helper()
		var batch pgx.Batch
		for _, k := range keys {
			batch.Queue("INSERT INTO pipelined VALUES ($1) "+clause+" RETURNING k * 10 + n", k)
		}
		results := conn.SendBatch(ctx, &batch)
		defer results.Close()
		var got []string
		for range keys {
			rows, _ := results.Query() // CollectRows returns the error
			values, err := pgx.CollectRows(rows, pgx.RowTo[int])
			if err != nil {
				got = append(got, sqlState(err))
				break
			}
			got = append(got, fmt.Sprint(rows.CommandTag().RowsAffected(), values))
		}
		if text := strings.Join(got, ", "); text != want {
			t.Errorf("%s with %v: %s, want %s", clause, keys, text, want)
		}
	}
	const upsert = "ON CONFLICT (k) DO UPDATE SET n = pipelined.n + 1"
	f(upsert, "1 [11], 1 [22], 1 [31]", 1, 2, 3)
	f(upsert, "1 [41], 1 [42], 1 [12], 1 [43], 1 [51]", 4, 4, 1, 4, 5)
	f("ON CONFLICT DO NOTHING", "0 [], 1 [61], 0 [], 1 [71]", 1, 6, 6, 7)
	f("", "1 [81], 1 [91], 23505", 8, 9, 1, 10)
	f("", "1 [81], 1 [91]", 8, 9)
	f("ON CONFLICT (k) DO UPDATE SET k = 20", "1 [201], 1 [81]", 8, 8)
	scripted(t, conn, `
ALTER TABLE pipelined ALTER boss SET DEFAULT 31
ALTER TABLE pipelined ADD FOREIGN KEY (boss) REFERENCES pipelined`)
	f("ON CONFLICT (k) DO NOTHING", "23503", 30, 31) // the first row references the second
	scripted(t, conn, `
DROP TABLE pipelined
CREATE TABLE pipelined (k int, id serial, n int DEFAULT currval('pipelined_id_seq'))`)
	f("", "1 [11], 1 [22], 1 [33]", 1, 2, 3)
}
