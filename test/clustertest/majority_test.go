//go:build integration

package clustertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/test/workload"
)

// TestMajorityOfControllersDown kills two of three controllers while the workloads and checkers of
// package workload run. During the outage, queries must succeed and see newly ingested records, and
// writes must fail. Everything must resume once one of the killed controllers restarts. The test
// runs only with -long.
func TestMajorityOfControllersDown(t *testing.T) {
	if !*long {
		t.Skip("needs -long")
	}
	// The outage outlasts the leases of the servers and the grace period for their segments.
	const outage = 45 * time.Second
	c, ctx := Up(t), t.Context()
	runner, err := workload.New(ctx, newChaosCluster(t, c), workloadConfig(t, c, uint64(time.Now().UnixNano())))
	must(t, err)
	runner.Start(ctx)
	defer runner.Stop()
	c.mustExec(t, "CREATE TABLE scratch (id int) WITH (replication = 2)")
	c.mustExec(t, "CREATE TABLE t (id int) WITH (replication = 2)")
	c.mustExec(t, "INSERT INTO t SELECT generate_series(1, 500)")
	must(t, c.Call(ctx, "POST", "/tables/t/forceCommit", nil, nil))
	c.mustExec(t, "INSERT INTO t SELECT generate_series(501, 1000)")
	must(t, runner.AwaitConvergence(ctx))

	leader, err := c.Leader(ctx)
	must(t, err)
	follower := slices.DeleteFunc(c.Role("controller"), func(p Process) bool { return p.Name == leader.Name })[0]
	runner.ExpectOutage() // the workloads' writes and linearizable reads fail
	c.Kill(t, leader.Name)
	c.Kill(t, follower.Name)

	// The INSERT gets as far as its commit, so its outcome is unknown (08007), and the surviving
	// controller may still commit it later. It therefore writes to a scratch table instead of t,
	// whose contents the test checks.
	var rejected sync.WaitGroup
	defer rejected.Wait()
	for sql, state := range map[string]string{
		"INSERT INTO scratch VALUES (1)":                              "08007",
		"DROP TABLE scratch":                                          "57P03", // it cannot get its lock
		"DELETE FROM t WHERE id = 1":                                  "57P03",
		"SET read_consistency = linearizable; SELECT count(*) FROM t": "57P03",
	} {
		rejected.Go(func() {
			if err := c.checkSQLState(ctx, sql, state); err != nil {
				c.Errorf(t, "%s: %v", sql, err)
			}
		})
	}
	var events int64
	for end := time.Now().Add(outage); time.Now().Before(end); {
		earlier := events
		until(t, "a new record of the stream is visible", func() error {
			for _, broker := range c.Role("broker") {
				var rows int64
				must(t, queryOne(ctx, broker.Addresses["pg"], "SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM events)", &rows, &events))
				if rows != 1000 {
					t.Fatalf("%s returns %d rows, want 1000", broker.Name, rows)
				}
			}
			if events <= earlier {
				return errors.New("the count has not grown")
			}
			return nil
		})
	}
	rejected.Wait()

	c.Start(t, follower.Name)
	until(t, "writes resume with two controllers", func() error {
		var id int
		return c.Query(ctx, "UPDATE t SET id = 1 WHERE id = 1 RETURNING id", &id)
	})
	c.Start(t, leader.Name)
	must(t, runner.AwaitConvergence(ctx))
	runner.Stop()
	t.Log(runner.Summary())
	must(t, runner.Verify(ctx))
	c.expectIDs(t, "t", 1000)
}

// checkSQLState returns an error unless the first broker rejects a statement with a SQLSTATE.
func (c *Cluster) checkSQLState(ctx context.Context, sql, want string) error {
	ctx, cancel := context.WithTimeout(ctx, testutil.Timeout)
	defer cancel()
	conn, err := connect(ctx, c.Role("broker")[0].Addresses["pg"])
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, sql)
	if pgErr := (*pgconn.PgError)(nil); !errors.As(err, &pgErr) || pgErr.Code != want {
		return fmt.Errorf("want SQLSTATE %s, got: %w", want, err)
	}
	return nil
}
