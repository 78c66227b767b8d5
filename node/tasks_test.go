package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// taskTimeout bounds the wait for a background task, or for the deletion of files.
const taskTimeout = 2 * testutil.Timeout

// task starts a background task, waits until it has succeeded, and returns its number of subtasks.
func (c *batchCluster) task(path, body string) (subtasks int) {
	c.t.Helper()
	var res struct {
		Job *struct {
			ID, Status, Error string
		}
		Subtasks []json.RawMessage
	}
	c.do("POST", path, []byte(body), &res)
	if res.Job == nil {
		c.t.Fatalf("%s: there is nothing to do", body)
	}
	testutil.EventuallyWithin(c.t, taskTimeout, func() error {
		var raw json.RawMessage
		c.do("GET", "/v1/jobs/"+res.Job.ID, nil, &raw)
		if err := json.Unmarshal(raw, res.Job); err != nil {
			c.t.Fatal(err)
		}
		if res.Job.Status == "RUNNING" {
			return fmt.Errorf("the task %s is still running: %s", body, raw) // on timeout, dumpOnFailure logs the state of each subtask
		}
		return nil
	})
	if res.Job.Status != "DONE" {
		c.t.Fatalf("%s %s is %s: %s", res.Job.ID, body, res.Job.Status, res.Job.Error)
	}
	return len(res.Subtasks)
}

// orphans checks that an orphaned file, and no other, is found and deleted.
func (c *batchCluster) orphans() {
	c.t.Helper()
	file := filepath.Join(c.cfg.DataDir, "deep-store", "segments", "sales", "forgotten-00000001.seg")
	long := time.Now().Add(-5 * time.Hour)
	for _, err := range []error{os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte("rows"), 0o644), os.Chtimes(file, long, long)} {
		if err != nil {
			c.t.Fatal(err)
		}
	}
	const task = `{"type":"OrphanDeletionTask","settings":{"olderThan":"1h","dryRun":"%v"}}`
	c.task("/v1/tasks", fmt.Sprintf(task, true))
	if _, err := os.Stat(file); err != nil {
		c.t.Errorf("a dry run deletes: %v", err)
	}
	c.task("/v1/tasks", fmt.Sprintf(task, false))
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		c.t.Errorf("the orphaned file was not deleted: %v", err)
	}
	c.eventually("SELECT count(*) FROM sales", 12)
}

// A rollup follows the table's current columns, not those that a segment was built with.
func TestRollupAfterAlter(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newBatchCluster(t)
	c.do("POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off","alluvium.merge.age":"0s"}`), nil)
	load := c.begin(`{"key":"all","mode":"append"}`)
	c.stage(load, "s", 70, 1, day(1))
	c.commit(load, 1)
	c.eventually("SELECT count(*) FROM sales", 70)
	script(t, connect(t, c.Node), "ALTER TABLE sales ADD visits int DEFAULT 1", "ALTER TABLE sales SET (metrics = 'visits')")
	c.task("/v1/tasks", `{"type":"MergeRollupTask","table":"sales",
		"settings":{"1day.mergeType":"rollup","1day.bufferTimePeriod":"0s","1day.roundBucketTimePeriod":"1d"}}`)
	c.eventually("SELECT count(*) FROM sales", 7)
	c.eventually("SELECT sum(visits)::bigint FROM sales", 70)
	c.eventually("SELECT max(n)::bigint FROM sales", 1)
}

// Merges, rollups, rewrites and purges are atomic for concurrent queries.
func TestTasksUnderQueries(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newBatchCluster(t)
	c.do("POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off","alluvium.merge.age":"0s","alluvium.snapshot.retention":"1s"}`), nil)
	load := c.begin(`{"key":"all","mode":"append"}`)
	for i := range 12 {
		c.stage(load, fmt.Sprint("s", i), 70, 1, day(1+i/6)+int64(i)*1000) // six segments on each of two days
	}
	c.commit(load, 12)
	c.eventually("SELECT sum(n)::bigint FROM sales", 840)

	stop := c.watch(840)
	const merge = `{"type":"MergeRollupTask","table":"sales","settings":{"1day.mergeType":"%s","1day.bucketTimePeriod":"1d","1day.bufferTimePeriod":"0s"%s}}`
	if n := c.task("/v1/tasks", fmt.Sprintf(merge, "concat", "")); n != 2 {
		t.Errorf("got %d merges, want 2", n)
	}
	c.eventually("SELECT count(DISTINCT _segment) FROM sales", 2) // The task can finish before the broker has seen its result.
	if status, body := c.try("POST", "/v1/tables/sales/loads",
		[]byte(`{"key":"all","mode":"append"}`)); status != 200 || !strings.Contains(string(body), `"COMMITTED"`) {
		t.Errorf("a load whose segments were merged was restarted: %d %s", status, body)
	}
	stop()
	c.task("/v1/tasks", fmt.Sprintf(strings.ReplaceAll(merge, "1day", "2day"), "rollup", `,"2day.roundBucketTimePeriod":"1d"`))
	c.eventually("SELECT count(*) FROM sales", 14) // the rollup leaves one row per city and day: 7 × 2

	stop = c.watch(840, 720)
	c.task("/v1/tables/sales/purge", `{"where":"city = 'city 3'"}`)
	c.eventually("SELECT count(*) FROM sales WHERE city = 'city 3'", 0)
	c.eventually("SELECT sum(n)::bigint FROM sales", 720)
	stop()

	c.do("PUT", "/tables/sales", []byte(`{"tableName":"sales","tableType":"OFFLINE","segmentsConfig":{"timeColumnName":"ts","replication":"1"},
		"tableIndexConfig":{"invertedIndexColumns":["city"],"rangeIndexColumns":["n"]}}`), nil)
	const refresh = `{"type":"RefreshSegmentTask","table":"sales"%s}`
	c.task("/v1/tasks", fmt.Sprintf(refresh, ""))
	var again struct{ Subtasks []json.RawMessage }
	if c.do("POST", "/v1/tasks", fmt.Appendf(nil, refresh, `,"dryRun":true`), &again); len(again.Subtasks) > 0 {
		t.Errorf("rewritten segments are planned for another rewrite: %s", again.Subtasks)
	}
	c.eventually("SELECT sum(n)::bigint FROM sales", 720)
	c.orphans()

	var left struct {
		Minions []struct{ Status string } `json:"minionStatus"`
	}
	c.do("GET", "/minions/status?status=ONLINE", nil, &left)
	if len(left.Minions) != 1 {
		t.Errorf("%+v", left)
	}
}

// A segment rewrite can copy rows that an open transaction has deleted into a new segment. The
// transaction must then fail with a serialization error instead of seeing those rows again.
func TestMergeDoesNotUndoUncommittedDelete(t *testing.T) {
	testutil.Slow(t)
	c := sharedCluster(t)
	conn, other := c.connect(), c.connect()
	mustAnswer(t, conn, "CREATE TABLE merged_below (id int)", "CREATE TABLE")
	mustAnswer(t, conn, "INSERT INTO merged_below VALUES (1), (2)", "INSERT 0 2")
	c.do("POST", "/tables/merged_below/forceCommit", nil, nil)
	awaitAnswer(t, conn, "SELECT sum(rows) FROM system.segments WHERE table_name LIKE 'merged_below%' AND state = 'DURABLE'", "2")
	mustAnswer(t, conn, "ALTER TABLE merged_below ADD s text", "ALTER TABLE")
	segment := answer(other, "SELECT DISTINCT _segment FROM merged_below")

	mustAnswer(t, conn, "BEGIN; DELETE FROM merged_below WHERE id = 1", "BEGIN\nDELETE 1")
	c.task("/v1/tasks", `{"type":"RefreshSegmentTask","table":"merged_below"}`)
	awaitAnswer(t, other, "SELECT count(*) FROM merged_below WHERE _segment = '"+segment+"'", "0")
	mustAnswer(t, conn, "SELECT id FROM merged_below", "ERROR 40001")
}

func TestRowLockOutlastsMerge(t *testing.T) {
	testutil.Slow(t)
	c := sharedCluster(t)
	conn, other := c.connect(), c.connect()
	mustAnswer(t, conn, "CREATE TABLE moved_locks (id int)", "CREATE TABLE")
	mustAnswer(t, conn, "INSERT INTO moved_locks VALUES (1), (2)", "INSERT 0 2")
	mustAnswer(t, conn, "ALTER TABLE moved_locks ADD s text", "ALTER TABLE")
	awaitAnswer(t, conn, "SELECT sum(rows) FROM system.segments WHERE table_name LIKE 'moved_locks%' AND state = 'DURABLE'", "2")
	segment := answer(other, "SELECT DISTINCT _segment FROM moved_locks")

	mustAnswer(t, conn, "BEGIN; SELECT id FROM moved_locks WHERE id = 1 FOR SHARE", "BEGIN\n1")
	c.task("/v1/tasks", `{"type":"RefreshSegmentTask","table":"moved_locks"}`)
	awaitAnswer(t, other, "SELECT count(*) FROM moved_locks WHERE _segment = '"+segment+"'", "0")
	mustAnswer(t, other, "BEGIN; SELECT id FROM moved_locks WHERE id = 1 FOR SHARE", "BEGIN\n1")
	mustAnswer(t, other, "SELECT id FROM moved_locks WHERE id = 1 FOR UPDATE", "ERROR 40001")
	mustAnswer(t, other, "ROLLBACK", "ROLLBACK")
	mustAnswer(t, other, "DELETE FROM moved_locks WHERE id = 1", "ERROR 40001")
	mustAnswer(t, other, "INSERT INTO moved_locks VALUES (3)", "INSERT 0 1")
	mustAnswer(t, other, "DELETE FROM moved_locks WHERE id = 3", "DELETE 1")
	mustAnswer(t, conn, "COMMIT", "COMMIT")
	awaitAnswer(t, other, "DELETE FROM moved_locks WHERE id = 1", "DELETE 1")
}

func TestRefreshKeepsDroppedColumnsInHistory(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newBatchCluster(t)
	conn := c.connect()
	run(t, conn, "CREATE TABLE notes (id int PRIMARY KEY, n int, note text) WITH SYSTEM VERSIONING", "INSERT INTO notes VALUES (1, 1, 'kept')")
	past := "SELECT note FROM notes FOR SYSTEM_TIME AS OF VERSION " + answer(conn, "SELECT count(*) FROM system.commits")
	run(t, conn, "ALTER TABLE notes DROP note")
	c.eventually("SELECT count(*) FROM system.segments WHERE table_name LIKE 'notes%' AND upper(state) = 'DURABLE'", 1)
	run(t, conn, "CREATE INDEX ON notes USING inverted (n)")
	mustAnswer(t, conn, past, "kept")
	c.task("/v1/tasks", `{"type":"RefreshSegmentTask","table":"notes"}`)
	mustAnswer(t, conn, past, "kept")
}
