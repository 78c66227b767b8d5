//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// TestRollingUpgrade upgrades a cluster from the previous release one process at a time under load,
// and temporarily downgrades a server and a broker. No query may fail, and each record must be
// present exactly once.
func TestRollingUpgrade(t *testing.T) {
	// Build the old release before calling t.Parallel, so that the compiler does not take CPU time
	// from the clusters of other tests.
	root := repositoryRoot(t)
	old, today := PreviousRelease(t, root), filepath.Join(root, "bin/alluvium")
	t.Parallel()
	c := Up(t, "ALLUVIUM_BIN="+old)
	ctx := context.Background()
	topic := createKillTable(t, c)
	must(t, c.Call(ctx, "POST", "/schemas", []byte(strings.Replace(killSchema, `"kills"`, `"copied"`, 1)), nil))
	twice := strings.NewReplacer(`"tableName":"kills"`, `"tableName":"copied"`, `"schemaName":"kills"`, `"schemaName":"copied"`, `"replication":"1"`, `"replication":"2"`)
	must(t, c.Call(ctx, "POST", "/tables", []byte(twice.Replace(killTableConfig(topic))), nil))

	var ledger Ledger
	stopProducer := startProducer(t, topic, 1500, &ledger)
	// Ingest enough rows for the old release to write some segments.
	waitRows(t, c, 20_000, 2*time.Minute)

	var asked, failed atomic.Int64
	var now atomic.Value // names the process that is being replaced
	now.Store("nothing")
	stopQueries := background(t, func(pctx context.Context) {
		for pctx.Err() == nil {
			var n, sum int64
			from := []string{
				"kills WHERE department <> 'd3'", "copied WHERE department <> 'd3'",
				"kills JOIN (SELECT DISTINCT department FROM copied) d USING (department)",
			}[asked.Add(1)%3]
			err := c.Query(ctx, "SELECT count(*), sum(price)::bigint FROM "+from, &n, &sum)
			if err != nil {
				failed.Add(1)
				t.Errorf("query %d, from %s, failed while %s was replaced: %v", asked.Load(), from, now.Load(), err)
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	roll := func(program string, names ...string) {
		for _, name := range names {
			now.Store(name)
			start := time.Now()
			c.replace(t, name, program)
			t.Logf("%s runs %s after %v; %d queries, %d records", name, filepath.Base(program), time.Since(start).Round(time.Millisecond), asked.Load(), ledger.Records.Load())
		}
	}
	for _, role := range []string{"controller", "server", "broker"} {
		for _, p := range c.Role(role) {
			roll(today, p.Name)
		}
	}
	roll(old, "server-1", "broker-0")
	roll(today, "server-1", "broker-0")
	stopQueries()
	stopProducer()
	t.Logf("%d queries, %d failed", asked.Load(), failed.Load())
	verify(t, c, &ledger)
	untilWithin(t, time.Minute, "the table with two copies has each record once", func() error {
		var n, sum, distinct int64
		err := c.Query(ctx, "SELECT count(*), sum(price)::bigint, count(DISTINCT seq) FROM copied", &n, &sum, &distinct)
		if err != nil || n == ledger.Records.Load() && sum == ledger.Price.Load() && distinct == n {
			return err
		}
		return fmt.Errorf("it holds %d rows, price %d, %d distinct; produced %d, price %d", n, sum, distinct, ledger.Records.Load(), ledger.Price.Load())
	})
}

// replace stops a process gracefully and restarts it with another binary.
func (c *Cluster) replace(t *testing.T, name, program string) {
	t.Helper()
	c.setProgram(t, name, program)
	c.signal(t, name, syscall.SIGTERM)
	c.waitExit(t, name)
	c.Start(t, name)
}
