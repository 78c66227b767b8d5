package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// TestJoinedWritesChangeEachVersionOnce gives every target row enough join matches to span batches.
func TestJoinedWritesChangeEachVersionOnce(t *testing.T) {
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "latest"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	conn := connect(t, start(t, testConfig(t)))
	script(t, conn,
		"CREATE TABLE periods (k int, n int, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
		"INSERT INTO periods VALUES (1, 10, '2020-01-01', NULL), (2, 20, '2020-01-01', NULL)",
		"PUT INTO periods VALUES (1, 15, '2021-01-01', '2022-01-01')", // splits key 1 into three versions
		"CREATE TABLE steps (k int, n int, vf date, KEY (k), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING",
		"INSERT INTO steps VALUES (1, 10, '2020-01-01'), (1, 15, '2021-01-01')",
		"CREATE TABLE latest (k int PRIMARY KEY, n int, gone boolean) WITH (stream = kafka, stream.topic = latest, stream.brokers = '"+
			kafka.ListenAddrs()[0]+"', stream.writable = true, mode = upsert, deleted_by = gone)",
		"INSERT INTO latest VALUES (1, 10, false), (2, 20, false)")
	write := func(sql string, want int64) {
		t.Helper()
		if tag, err := conn.Exec(t.Context(), sql); err != nil || tag.RowsAffected() != want {
			t.Errorf("%s: got %s, %v, want %d rows", sql, tag, err, want)
		}
	}
	read := func(sql, want string) {
		t.Helper()
		if got := answer(conn, sql); got != want {
			t.Errorf("%s: got %.60q, want %q", sql, got, want)
		}
	}
	const matches = " generate_series(1, 10000) g WHERE k = 1 + g % 2"
	const portion = " FOR PORTION OF VALID_TIME FROM '2020-06-01' TO '2023-01-01'"

	write("UPDATE periods"+portion+" SET n = n + 1 FROM"+matches, 4)
	read("SELECT array_agg(n ORDER BY k, vf) FROM periods FOR VALID_TIME ALL", "{10,11,16,11,10,20,21,20}")
	write("DELETE FROM periods"+portion+" USING"+matches, 4)
	read("SELECT array_agg(n ORDER BY k, vf) FROM periods FOR VALID_TIME ALL", "{10,10,20,20}")

	write("UPDATE steps"+portion+" SET n = n + 1 FROM"+matches, 2)
	read("SELECT array_agg(n ORDER BY vf) FROM steps FOR VALID_TIME ALL", "{10,11,16,15}")
	// The history has the two superseded versions, the four current ones, and no duplicates.
	read("SELECT array_agg(n ORDER BY n) FROM HISTORY(steps) WITH SHADOWED", "{10,10,11,15,15,16}")

	write("UPDATE latest SET n = n + 1 FROM"+matches, 2)
	read("UPDATE latest SET n = n + 1 FROM"+matches+" AND k = 1 RETURNING n", "12")
	write("DELETE FROM latest USING"+matches, 2)
	read("SELECT count(*) FROM latest", "0")
}
