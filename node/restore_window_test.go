package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// restoreTo restores a cluster to a time, in the data directory of cfg, and starts it.
func restoreTo(t *testing.T, cfg Config, cluster string, at time.Time) *Node {
	t.Helper()
	res, err := Restore(t.Context(), cfg, recovery.RestoreOptions{Cluster: cluster, To: at})
	if err != nil || res.MissingRows() != 0 || res.Time.After(at) {
		t.Fatalf("restoring to %v: got %+v, %v", at, res, err)
	}
	return start(t, cfg)
}

// A restore in place undoes mistakes, and a second restore can still choose another time.
func TestRestoreToTime(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.DeepStore, cfg.Secret = "file://"+t.TempDir(), testSecret
	n := start(t, cfg)
	conn, original := connect(t, n), n.controller.State().ClusterID
	post(t, n, "/cluster/configs", `{"alluvium.snapshot.retention":"0s"}`)
	run(t, conn,
		"CREATE TABLE accounts (id int PRIMARY KEY, balance int)",
		"CREATE TABLE rates (k int, v int, vf date, KEY (k), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING",
		"INSERT INTO accounts SELECT g, 100 FROM generate_series(1, 20000) g",
		"INSERT INTO rates VALUES (1, 1, '2024-01-01')",
		"CREATE TABLE tickets (id serial)", "INSERT INTO tickets DEFAULT VALUES")
	early := time.Now()
	run(t, conn, "UPDATE accounts SET balance = 0 WHERE id <= 10000", "UPDATE rates SET v = 2")
	post(t, n, "/v1/tables/accounts/clone", `{"name":"twin"}`) // seals the rows
	late := time.Now()
	run(t, conn, "TRUNCATE accounts", "INSERT INTO accounts VALUES (1, 1), (30000, 1)", "DROP TABLE twin", "DROP TABLE rates", "TRUNCATE tickets RESTART IDENTITY")
	n.Close()

	const totals = "SELECT count(*), sum(balance), (SELECT max(v) FROM rates) FROM accounts"
	n = restoreTo(t, cfg, "", early)
	conn = connect(t, n)
	awaitAnswer(t, conn, totals, "20000|2000000|1")
	awaitAnswer(t, conn, "INSERT INTO accounts VALUES (20000, 1)", "ERROR 23505")
	run(t, conn, "INSERT INTO accounts VALUES (30000, 5)")
	awaitAnswer(t, conn, totals, "20001|2000005|1")
	run(t, conn, "INSERT INTO tickets DEFAULT VALUES")
	awaitAnswer(t, conn, "SELECT count(DISTINCT id) FROM tickets", "2")
	// The new timeline deletes at once what it stops using, but not what the old one still needs.
	post(t, n, "/cluster/configs", `{"alluvium.restore.window":"0"}`)
	run(t, conn, "DROP TABLE accounts")
	testutil.Eventually(t, func() error {
		for file := range n.controller.State().ReleasedFiles() {
			return errors.New("not collected: " + file.Uri)
		}
		return nil
	})
	n.Close()

	var refusal *archive.TimeError
	if _, err := Restore(t.Context(), cfg, recovery.RestoreOptions{To: late}); !errors.As(err, &refusal) || len(refusal.Spans) != 2 {
		t.Fatalf("got %v, want the times of both timelines", err)
	}
	cfg.DataDir = t.TempDir()
	conn = connect(t, restoreTo(t, cfg, original, late))
	awaitAnswer(t, conn, totals, "20000|1000000|2")
	awaitAnswer(t, conn, "SELECT count(*) FROM twin", "20000")
}

// After a restore to an earlier time, an Iceberg table can be ahead of its source. An export must not succeed while
// the Iceberg table keeps showing the rows of the abandoned history.
func TestIcebergExportAfterRestore(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.DeepStore, cfg.Secret, cfg.CopyDir = "file://"+t.TempDir(), testSecret, t.TempDir()
	destination := " TO 'file://" + cfg.CopyDir + "/rates' (FORMAT iceberg)"
	n := start(t, cfg)
	conn := connect(t, n)
	run(t, conn, "CREATE TABLE rates (k int, KEY (k)) WITH SYSTEM VERSIONING", "PUT INTO rates VALUES (1)", "COPY rates"+destination)
	early := time.Now()
	run(t, conn, "PUT INTO rates VALUES (2)", "PUT INTO rates VALUES (3)", "COPY rates"+destination)
	n.Close()

	conn = connect(t, restoreTo(t, cfg, "", early))
	awaitAnswer(t, conn, "SELECT count(*) FROM rates", "1")
	expectAnswer(t, conn, "COPY rates"+destination, "ERROR 55000")
	run(t, conn, "DELETE FROM rates")
	expectAnswer(t, conn, "COPY rates"+destination, "ERROR 55000")
	expectAnswer(t, conn, "COPY rates FOR SYSTEM_TIME AS OF VERSION 1"+destination, "COPY 1")
}

// objectsWithMarker returns the keys of the objects in the deep store that contain marker once they
// are decrypted and decompressed.
func objectsWithMarker(t *testing.T, cfg Config) (keys []string) {
	t.Helper()
	store, _, closeStore, err := OpenDeepStore(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore()
	z, err := zstd.NewReader(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	if err := store.List(t.Context(), "", func(o objstore.Info) error {
		if o.Key == formatFile {
			return nil
		}
		body, err := store.Get(t.Context(), o.Key)
		if err != nil {
			return err
		}
		defer body.Close()
		data, err := io.ReadAll(body)
		if plain, _ := z.DecodeAll(data, nil); bytes.Contains(data, []byte(marker)) || bytes.Contains(plain, []byte(marker)) {
			keys = append(keys, o.Key)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return keys
}

// An erasure leaves no trace in the restore window, and a restore to an earlier time omits its rows.
func TestRestoreBeforeErasure(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, encrypted := range []bool{false, true} {
		t.Run(fmt.Sprint("encrypted=", encrypted), func(t *testing.T) {
			t.Parallel()
			cfg := testConfig(t)
			cfg.DeepStore, cfg.Secret = "file://"+t.TempDir(), testSecret
			if encrypted {
				keys := dirWith(t, map[string]string{"k": strings.Repeat("a", 64)})
				cfg.Encryption = Encryption{Config: keyring.Config{ClusterKey: "file:k", Dir: keys}}
			}
			testRestoreBeforeErasure(t, cfg)
		})
	}
}

func testRestoreBeforeErasure(t *testing.T, cfg Config) {
	n := start(t, cfg)
	conn, original := connect(t, n), n.controller.State().ClusterID
	post(t, n, "/cluster/configs", `{"alluvium.snapshot.retention":"0s"}`)
	const manyPeople = "INSERT INTO people SELECT g, CASE WHEN g %% 1000 = 0 THEN '" + marker + "' ELSE md5(g::text) END FROM generate_series(%d, %d) g"
	stream := newOrderStream(t)
	stream.produceUpTo(300)
	run(t, conn,
		"CREATE TABLE streamed (id bigint, city text) "+
			"WITH (stream = kafka, stream.topic = orders, stream.start = smallest, stream.brokers = '"+stream.addr+"')",
		"CREATE TABLE people (id int PRIMARY KEY, name text)",
		"CREATE TABLE orders (id int, note text)",
		"CREATE TABLE former (name text)", "INSERT INTO former VALUES ('"+marker+"')", "DROP TABLE former",
		"CREATE TABLE unrelated (n int)", "INSERT INTO unrelated VALUES (7)",
		"CREATE TABLE rates (k int, name text, vf date, KEY (k), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING",
		"CREATE TABLE prices (k int, v int, vf date, KEY (k), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING",
		"INSERT INTO people VALUES (-1, '"+marker+"'), (-2, 'bob'), (-3, '"+marker+"')",
		"INSERT INTO rates VALUES (1, '"+marker+"', '2024-01-01'), (2, 'bob', '2024-01-01')")
	tooEarly := time.Now()
	run(t, conn,
		"DELETE FROM people WHERE id = -3",
		"ALTER TABLE people ADD COLUMN age int", // seals the rows
		// The two tables share a block object.
		"BEGIN", fmt.Sprintf(manyPeople, 1, 5000), "INSERT INTO orders SELECT g, md5(g::text) FROM generate_series(1, 5000) g", "COMMIT",
		"INSERT INTO orders VALUES (0, 'inline')",
		"INSERT INTO prices VALUES (1, 1, '2024-01-01')")
	awaitAnswer(t, conn, "SELECT count(*) FROM streamed", "300")
	before := time.Now()
	run(t, conn, fmt.Sprintf(manyPeople, 5001, 8000), "TRUNCATE orders", "UPDATE prices SET v = 2", "DROP TABLE unrelated")
	awaitDirs := func(dirs ...string) {
		testutil.Eventually(t, func() error {
			keys := fmt.Sprint(objectsWithMarker(t, cfg))
			if slices.ContainsFunc(dirs, func(dir string) bool { return !strings.Contains(keys, dir) }) {
				return fmt.Errorf("the marker is only in %s", keys)
			}
			return nil
		})
	}
	awaitDirs("state/", "writes/", "segments/")

	post(t, n, "/v1/tables/people/purge", `{"where":"length(name) <> 32 AND name <> 'bob'"}`)
	post(t, n, "/v1/tables/streamed/purge", `{"where":"city = 'Oslo'"}`)
	run(t, conn, "ERASE FROM rates WHERE k = 1")
	awaitAnswer(t, conn, "SELECT count(*) FROM system.jobs WHERE kind = 'purge' AND lower(status) = 'done'", "3")
	// privacy erase adds such a rule, which is no change that a restore must undo.
	run(t, conn, `ALTER TABLE people SET (config = '{"ingestionConfig":{"privacyConfigs":[{"columnName":"age","treatment":"DROP"}]}}')`)
	run(t, conn, "PURGE DROPPED TABLE former")
	post(t, n, "/v1/wipe", "")
	awaitAnswer(t, conn, "SELECT lower(status) FROM system.jobs WHERE kind = 'wipe'", "done")
	run(t, conn, "INSERT INTO people VALUES (-4, 'late')")
	n.Close()
	if keys := objectsWithMarker(t, cfg); len(keys) > 0 {
		t.Errorf("the erased value is still in %v", keys)
	}

	cfg.DataDir = t.TempDir()
	var refusal *archive.TimeError
	_, err := Restore(t.Context(), cfg, recovery.RestoreOptions{To: tooEarly})
	if !errors.As(err, &refusal) || !strings.Contains(refusal.Reason, `"people"`) || refusal.Spans[0].From.After(before) {
		t.Fatalf("before the DELETE: got %v", err)
	}
	conn = connect(t, restoreTo(t, cfg, original, before))
	awaitAnswer(t, conn, "SELECT count(*), min(id), max(id) FROM people", "4996|-2|4999")
	awaitAnswer(t, conn, "SELECT count(*), count(DISTINCT note) FROM orders", "5001|5001")
	awaitAnswer(t, conn, "SELECT name FROM rates FOR SYSTEM_TIME ALL", "bob")
	stream.produceUpTo(303)
	awaitAnswer(t, conn, "SELECT count(*), count(*) FILTER (WHERE city = 'Oslo') FROM streamed", "203|1")
	awaitAnswer(t, conn, "SELECT v, n FROM prices, unrelated", "1|7")
	awaitAnswer(t, conn, "SELECT count(*) FROM system.dropped_tables", "0")
	run(t, conn, "INSERT INTO people VALUES (-4, 'again'), (5001, 'again')")
	for _, table := range []string{"rates", "prices"} {
		if got := answer(conn, "VERIFY "+table); !regexp.MustCompile(`^(\d+\|\d+\|ok[^\n]*\n?)+$`).MatchString(got) {
			t.Errorf("VERIFY %s: %s", table, got)
		}
	}
}
