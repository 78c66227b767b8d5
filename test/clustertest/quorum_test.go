//go:build integration

package clustertest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestRecoverQuorum recovers a cluster from the loss of its Raft quorum twice: from a surviving
// controller that lacks the latest commits, and then from the deep store. The rows are not in
// sealed segments yet, so only the servers have them.
func TestRecoverQuorum(t *testing.T) {
	t.Parallel()
	c := Up(t)
	survivor := c.Role("controller")[0]
	c.mustExec(t, "CREATE TABLE t (id int) WITH (replication = 3)")
	c.mustExec(t, "INSERT INTO t SELECT generate_series(1, 20000)")
	// This config change is a barrier: the controller responds only after it has applied all
	// earlier commands, including the INSERT.
	must(t, c.Call(t.Context(), "POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off"}`), nil))
	c.Kill(t, survivor.Name)

	c.mustExec(t, "INSERT INTO t SELECT generate_series(-7, -1)")
	c.mustExec(t, "DELETE FROM t WHERE id BETWEEN 1 AND 100")
	c.mustExec(t, "CREATE TABLE lost (id int) WITH (replication = 3)")
	c.mustExec(t, "INSERT INTO lost VALUES (1)")
	until(t, "every server has written the later rows", func() error {
		if files, _ := filepath.Glob(filepath.Join(c.Dir, "server-*/data/server/consuming/*/lost*/*.rows")); len(files) < 3 {
			return fmt.Errorf("the journals are %v", files)
		}
		return nil
	})
	for _, p := range c.Role("controller")[1:] {
		c.destroy(t, p)
	}
	out := c.recoverQuorum(t, survivor)
	c.restartAfterRecovery(t, survivor)
	c.expectIDs(t, "t", 20000)
	for _, p := range c.Role("server") {
		until(t, p.Name+" reports the lost rows", func() error {
			err := call(t.Context(), "GET", "http://"+p.Addresses["http"]+"/health", nil, nil)
			if refused := (*RejectedError)(nil); !errors.As(err, &refused) || !strings.Contains(refused.Body, "7-rows-lost") {
				return fmt.Errorf("/health returns %w", err)
			}
			return nil
		})
	}

	// These statements reuse the row numbers and the table ID that the lost commits had allocated.
	c.mustExec(t, "INSERT INTO t SELECT generate_series(20001, 40000)")
	c.mustExec(t, "CREATE TABLE lost (id int) WITH (replication = 3)")
	c.mustExec(t, "INSERT INTO lost VALUES (1), (2)")
	c.expectIDs(t, "t", 40000)
	var overview struct{ Index int }
	must(t, c.Call(t.Context(), "GET", "/v1/overview", nil, &overview))
	cluster := regexp.MustCompile(`the new cluster (\w+) to`).FindStringSubmatch(out)[1]
	fromDeepStore := []string{"--keep-servers", "--cluster", cluster, "--deep-store", "s3://alluvium/cluster", "--s3-endpoint", c.S3}
	until(t, "the deep store has the latest state", func() error {
		out := c.recoverQuorum(t, c.Role("controller")[1], append(fromDeepStore, "--dry-run")...)
		var index int
		if _, err := fmt.Sscan(regexp.MustCompile(`log index (\d+)`).FindStringSubmatch(out + "log index 0")[1], &index); err != nil || index < overview.Index {
			return fmt.Errorf("want log index %d:\n%s", overview.Index, out)
		}
		return nil
	})
	c.destroy(t, survivor)
	t.Log(c.recoverQuorum(t, survivor, fromDeepStore...))
	c.restartAfterRecovery(t, survivor)
	c.joinNewController(t, c.Role("controller")[1])
	c.expectIDs(t, "t", 40000)
	c.expectIDs(t, "lost", 2)
}

func (c *Cluster) mustExec(t *testing.T, sql string) {
	t.Helper()
	conn, err := connect(t.Context(), c.Role("broker")[0].Addresses["pg"])
	must(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), sql)
	must(t, err)
}

// destroy kills a process and deletes its data directory.
func (c *Cluster) destroy(t *testing.T, p Process) {
	t.Helper()
	c.Kill(t, p.Name)
	must(t, os.RemoveAll(filepath.Join(c.Dir, p.Name, "data")))
}

// recoverQuorum runs `alluvium restore` on a controller's data directory and returns its
// output. Only a dry run may fail.
func (c *Cluster) recoverQuorum(t *testing.T, p Process, args ...string) string {
	t.Helper()
	cmd := exec.Command(filepath.Join(c.Root, "bin/alluvium"),
		append([]string{"restore", "--yes", "--data-dir", filepath.Join(c.Dir, p.Name, "data")}, args...)...)
	cmd.Env = append(slices.Clip(c.env), "ALLUVIUM_CLUSTER_SECRET_FILE="+filepath.Join(c.Dir, "cluster-secret"),
		"AWS_ACCESS_KEY_ID=alluvium", "AWS_SECRET_ACCESS_KEY=alluvium-secret", "AWS_REGION=us-east-1")
	out, err := cmd.CombinedOutput()
	if err != nil && !slices.Contains(args, "--dry-run") {
		t.Fatalf("restore: %v\n%s", err, out)
	}
	return string(out)
}

// restartAfterRecovery starts the recovered controller and restarts the servers and brokers.
func (c *Cluster) restartAfterRecovery(t *testing.T, controller Process) {
	t.Helper()
	c.Start(t, controller.Name)
	args := []string{"start"}
	for _, p := range append(c.Role("server"), c.Role("broker")...) {
		c.Kill(t, p.Name)
		args = append(args, p.Name)
	}
	c.script(t, args...)
	c.reload(t)
}

// expectIDs checks that a table holds exactly the IDs from 1 to n.
func (c *Cluster) expectIDs(t *testing.T, table string, n int64) {
	t.Helper()
	var rows, distinct, low, high int64
	until(t, table+" can be queried", func() error {
		return c.Query(t.Context(), "SELECT count(*), count(DISTINCT id), min(id), max(id) FROM "+table, &rows, &distinct, &low, &high)
	})
	if rows != n || distinct != n || low != 1 || high != n {
		t.Fatalf("%s has %d rows with %d distinct IDs from %d to %d, want the IDs from 1 to %d", table, rows, distinct, low, high, n)
	}
}
