//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// TestRollingUpgrade restarts every process of a cluster under load, one at a time and in the order
// of an upgrade. No query may fail, and each record must be present exactly once.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	c := Up(t)
	ctx := context.Background()
	topic := createKillTable(t, c)
	must(t, c.Call(ctx, "POST", "/schemas", []byte(strings.Replace(killSchema, `"kills"`, `"copied"`, 1)), nil))
	twice := strings.NewReplacer(`"tableName":"kills"`, `"tableName":"copied"`, `"schemaName":"kills"`,
		`"schemaName":"copied"`, `"replication":"1"`, `"replication":"2"`)
	must(t, c.Call(ctx, "POST", "/tables", []byte(twice.Replace(killTableConfig(topic))), nil))

	var ledger Ledger
	stopProducer := startProducer(t, topic, 1500, &ledger)
	// Ingest enough rows for the servers to write some segments before they restart.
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
	for _, role := range []string{"controller", "server", "broker"} {
		for _, p := range c.Role(role) {
			now.Store(p.Name)
			start := time.Now()
			c.signal(t, p.Name, syscall.SIGTERM)
			c.waitExit(t, p.Name)
			c.Start(t, p.Name)
			t.Logf("%s is ready after %v; %d queries, %d records", p.Name, time.Since(start).Round(time.Millisecond), asked.Load(), ledger.Records.Load())
		}
	}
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
