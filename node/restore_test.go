package node

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// TestRestoreUnsealedWrites restores an encrypted node from its deep store, twice in a row, with
// unsealed rows in every kind of table.
func TestRestoreUnsealedWrites(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	deep, keys := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(keys, "k"), bytes.Repeat([]byte("a"), 64), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := testConfig(t)
	cfg.DeepStore, cfg.Secret = "file://"+deep, testSecret
	cfg.Encryption = Encryption{Config: keyring.Config{ClusterKey: "file:k", Dir: keys}}
	n := start(t, cfg)
	conn := connect(t, n)
	run(t, conn,
		"CREATE TABLE accounts (id int PRIMARY KEY, balance int)",
		"INSERT INTO accounts SELECT g, 100 FROM generate_series(1, 20000) g")
	post(t, n, "/v1/tables/accounts/backup", `{"name":"sealed"}`)
	run(t, conn,
		"CREATE TABLE transfers (id serial, note text)",
		"BEGIN",
		"UPDATE accounts SET balance = balance - 1 WHERE id <= 10000",
		"UPDATE accounts SET balance = balance + 10000 WHERE id = 20000",
		"INSERT INTO transfers (note) VALUES ('"+marker+"')",
		"COMMIT",
		"DELETE FROM accounts WHERE id = 15000",
		"MERGE INTO accounts a USING (VALUES (1), (15000)) s (id) ON a.id = s.id WHEN MATCHED THEN UPDATE SET balance = 0 WHEN NOT MATCHED THEN INSERT VALUES (s.id, 199)",
		"CREATE TABLE stock (sku text PRIMARY KEY, quantity int) WITH (mode = upsert)",
		"INSERT INTO stock VALUES ('a', 1), ('b', 2)",
		"INSERT INTO stock VALUES ('a', 5)",
		"CREATE TABLE rates (k int, v int, vf date, KEY (k), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING",
		"INSERT INTO rates VALUES (1, 1, '2024-01-01')",
		"UPDATE rates SET v = 2",
		"CREATE TABLE spread (k int, v int, vf date, KEY (k), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING WITH (buckets = 4)",
		"INSERT INTO spread SELECT g, g, '2024-01-01' FROM generate_series(1, 40000) g",
		"CREATE MATERIALIZED VIEW stored WITH (refresh = manual) AS SELECT sku FROM stock",
		"CREATE TABLE altered (a int)",
		"INSERT INTO altered VALUES (0)",
		"TRUNCATE altered",
		"INSERT INTO altered VALUES (1)",
		"ALTER TABLE altered ADD COLUMN b int",
		"INSERT INTO altered VALUES (2, 2)")

	for round := 1; round <= 2; round++ {
		lastCommit := time.Now()
		run(t, conn, "INSERT INTO transfers (note) VALUES ('last')", "UPDATE spread SET v = v + 1 WHERE k <= 100")
		n.Close()
		st := n.controller.State()
		cfg.DataDir = t.TempDir()
		res, err := Restore(t.Context(), cfg, recovery.RestoreOptions{Cluster: st.ClusterID})
		if err != nil {
			t.Fatal(err)
		}
		if res.MissingRows() != 0 || res.Index != st.Index || res.Time.Before(lastCommit) {
			t.Fatalf("round %d: got %+v, want index %d, a time after %v and no missing rows", round, res, st.Index, lastCommit)
		}
		n = start(t, cfg)
		conn = connect(t, n)
		for sql, want := range map[string]string{
			"SELECT count(*), sum(balance) FROM accounts":  "20000|2000000",
			"SELECT count(DISTINCT id) FROM transfers":     fmt.Sprint(1 + round),
			"SELECT count(*), sum(quantity) FROM stock":    "2|7",
			"SELECT max(v) FROM rates":                     "2",
			"SELECT count(*), sum(v - k) FROM spread":      fmt.Sprint("40000|", 100*round),
			"SELECT count(*) FROM stored":                  "2",
			"SELECT count(*), sum(a), sum(b) FROM altered": "2|3|2",
		} {
			awaitAnswer(t, conn, sql, want)
		}
	}
	n.Close()
	if found := plaintextFiles(t, deep); len(found) > 0 {
		t.Errorf("not encrypted: %v", found)
	}

	if err := os.RemoveAll(filepath.Join(deep, "writes")); err != nil {
		t.Fatal(err)
	}
	cfg.DataDir = ""
	dryRun := recovery.RestoreOptions{Cluster: n.controller.State().ClusterID, DryRun: true}
	if res, err := Restore(t.Context(), cfg, dryRun); err != nil || res.MissingRows() < 10000 {
		t.Errorf("without the block objects: got %+v, %v; want the updated rows to be missing", res, err)
	}
}

// A restore reports and omits a segment whose file is missing or truncated, even if a foreign key references its table.
func TestRestoreWithDamagedSegment(t *testing.T) {
	testutil.Slow(t)
	for name, damage := range map[string]func(path string) error{
		"missing":   os.Remove,
		"truncated": func(path string) error { return os.Truncate(path, 10) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			deep := t.TempDir()
			cfg := testConfig(t)
			cfg.DeepStore, cfg.Secret = "file://"+deep, testSecret
			n := start(t, cfg)
			conn := connect(t, n)
			run(t, conn, "CREATE TABLE customers (id int PRIMARY KEY)", "CREATE TABLE orders (customer int REFERENCES customers)",
				"INSERT INTO customers VALUES (1), (2)")
			post(t, n, "/v1/tables/customers/backup", `{"name":"sealed"}`)
			run(t, conn, "INSERT INTO customers VALUES (3)", "INSERT INTO orders VALUES (3)")
			n.Close()
			files, err := filepath.Glob(filepath.Join(deep, "segments/customers/*.seg"))
			if err != nil || len(files) != 1 {
				t.Fatalf("segment files: %v, %v", files, err)
			}
			if err := damage(files[0]); err != nil {
				t.Fatal(err)
			}

			cfg.DataDir = t.TempDir()
			if res, err := Restore(t.Context(), cfg, recovery.RestoreOptions{KeepServers: true, DryRun: true}); name == "truncated" &&
				(err != nil || res.MissingRows() != 0 || res.Tables[0].ServerOnlyRows != 2) {
				t.Errorf("with the servers' disks: got %+v, %v; want 2 rows that only the servers have", res, err)
			}
			if res, err := Restore(t.Context(), cfg, recovery.RestoreOptions{}); err != nil || res.MissingRows() != 2 {
				t.Fatalf("got %+v, %v; want 2 missing rows", res, err)
			}
			conn = connect(t, start(t, cfg))
			awaitAnswer(t, conn, "SELECT count(*), (SELECT count(*) FROM orders) FROM customers", "1|1")
			run(t, conn, "INSERT INTO customers VALUES (1)")
		})
	}
}

func TestWipeDeletesArchivedBlocks(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	deep := t.TempDir()
	cfg := testConfig(t)
	cfg.DeepStore = "file://" + deep
	n := start(t, cfg)
	conn := connect(t, n)
	objectsWithMarker := func() (found []string) {
		// An error means that the node has just deleted the file.
		_ = filepath.WalkDir(filepath.Join(deep, "writes"), func(path string, _ fs.DirEntry, _ error) error {
			if raw, _ := os.ReadFile(path); bytes.Contains(raw, []byte(marker)) {
				found = append(found, path)
			}
			return nil
		})
		return found
	}
	// The write is too large to be inline.
	run(t, conn, "CREATE TABLE people (name text, note text)",
		"INSERT INTO people SELECT '"+marker+"', '' UNION ALL SELECT 'other', string_agg(md5(g::text), '') FROM generate_series(1, 20000) g")
	testutil.Eventually(t, func() error {
		if len(objectsWithMarker()) == 0 {
			return fmt.Errorf("no block object has the row with %s", marker)
		}
		return nil
	})
	post(t, n, "/v1/tables/people/purge", `{"where":"name <> 'other'"}`)
	awaitAnswer(t, conn, "SELECT count(*) FROM people", "1")
	post(t, n, "/v1/wipe", "")
	awaitAnswer(t, conn, "SELECT lower(status) FROM system.jobs WHERE kind = 'wipe'", "done")
	if found := objectsWithMarker(); len(found) > 0 {
		t.Errorf("the purged row is still in %v", found)
	}
}

// Without --accept-clear, the listing understates the size of an unencrypted object. Such a segment is intact, so the
// restore must not drop it.
func TestRestoreWithUnencryptedSegment(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.DeepStore, cfg.Secret = "file://"+t.TempDir(), testSecret
	n := start(t, cfg)
	run(t, connect(t, n), "CREATE TABLE notes (body text)", "INSERT INTO notes SELECT md5(i::text) FROM generate_series(1, 200) i")
	post(t, n, "/v1/tables/notes/backup", `{"name":"sealed"}`)
	n.Close()
	keys := t.TempDir()
	if err := os.WriteFile(filepath.Join(keys, "k"), bytes.Repeat([]byte("a"), 64), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg.Encryption = Encryption{AcceptClear: true, Config: keyring.Config{ClusterKey: "file:k", Dir: keys}}
	n = start(t, cfg)
	run(t, connect(t, n), "CREATE TABLE later (id int)")
	n.Close()

	cfg.DataDir, cfg.Encryption.AcceptClear = t.TempDir(), false
	if res, err := Restore(t.Context(), cfg, recovery.RestoreOptions{}); !errors.Is(err, crypt.ErrNotEncrypted) {
		t.Fatalf("got %+v, %v; want an error that names --accept-clear", res, err)
	}
	cfg.Encryption.AcceptClear = true
	if res, err := Restore(t.Context(), cfg, recovery.RestoreOptions{}); err != nil || res.MissingRows() != 0 {
		t.Fatalf("got %+v, %v; want no missing rows", res, err)
	}
	awaitAnswer(t, connect(t, start(t, cfg)), "SELECT count(*) FROM notes", "200")
}

// A server that rebuilds a lost file stores it under the same key, but its bytes may differ. A restore to a state from
// before the rebuild must use that file, and no file with other rows.
func TestRestoreWithRebuiltSegmentFile(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	cfg, deep := testConfig(t), t.TempDir()
	cfg.DeepStore, cfg.Secret = "file://"+deep, testSecret
	n := start(t, cfg)
	for _, table := range []string{"notes", "other"} {
		run(t, connect(t, n), "CREATE TABLE "+table+" (body text)", "INSERT INTO "+table+" SELECT md5(i || '"+table+"') FROM generate_series(1, 200) i")
		post(t, n, "/v1/tables/"+table+"/backup", `{"name":"`+table+`"}`)
	}
	// A reindexed copy has the same rows in other bytes, like a rebuilt file.
	run(t, connect(t, n), "CREATE INDEX ON notes (body)")
	var rebuilt []byte
	testutil.Eventually(t, func() error {
		if err := filepath.WalkDir(cfg.DataDir, func(path string, _ fs.DirEntry, err error) error {
			if filepath.Ext(path) == ".derived" {
				rebuilt, err = os.ReadFile(path)
			}
			return err
		}); err != nil || rebuilt != nil {
			return err
		}
		return errors.New("the segment is not reindexed")
	})
	n.Close()
	objects, err := filepath.Glob(filepath.Join(deep, "segments", "*", "*.seg"))
	if err != nil || len(objects) != 2 {
		t.Fatalf("objects %v, %v", objects, err)
	}
	for _, object := range objects {
		if err := os.WriteFile(object, rebuilt, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	cfg.DataDir = t.TempDir()
	if res, err := Restore(t.Context(), cfg, recovery.RestoreOptions{}); err != nil || res.MissingRows() != 200 {
		t.Fatalf("got %+v, %v; want only the rows of the other table to be missing", res, err)
	}
	awaitAnswer(t, connect(t, start(t, cfg)), "SELECT count(DISTINCT body) FROM notes", "200")
}
