package node

import (
	"errors"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/testutil"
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
		"INSERT INTO rates VALUES (1, 1, '2024-01-01')")
	early := time.Now()
	run(t, conn, "UPDATE accounts SET balance = 0 WHERE id <= 10000", "UPDATE rates SET v = 2")
	post(t, n, "/v1/tables/accounts/clone", `{"name":"twin"}`) // seals the rows
	late := time.Now()
	run(t, conn, "TRUNCATE accounts", "INSERT INTO accounts VALUES (1, 1), (30000, 1)", "DROP TABLE twin", "DROP TABLE rates")
	n.Close()

	const totals = "SELECT count(*), sum(balance), (SELECT max(v) FROM rates) FROM accounts"
	n = restoreTo(t, cfg, "", early)
	conn = connect(t, n)
	awaitAnswer(t, conn, totals, "20000|2000000|1")
	awaitAnswer(t, conn, "INSERT INTO accounts VALUES (20000, 1)", "ERROR 23505")
	run(t, conn, "INSERT INTO accounts VALUES (30000, 5)")
	awaitAnswer(t, conn, totals, "20001|2000005|1")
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
