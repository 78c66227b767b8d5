//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"
)

// TestMerges runs merge tasks on a stream table during ingestion and queries, and kills the minion
// and the leader midway. No query may fail, the row count must never decrease, and the final totals
// must match the produced records.
func TestMerges(t *testing.T) {
	t.Parallel()
	c := Up(t)
	ctx := context.Background()
	must(t, c.Call(ctx, "POST", "/cluster/configs", []byte(`{"alluvium.merge.age":"5s","alluvium.snapshot.retention":"20s"}`), nil))
	var ledger Ledger
	stopProducer := startProducer(t, createKillTable(t, c, `"15000"`, `"800"`), 1000, &ledger)
	waitRows(t, c, 1000, 2*time.Minute)
	var asked atomic.Int64
	stopQueries := watchAvailability(t, c, &asked)

	// waitMerges waits until at least n merges are done, and returns their number.
	waitMerges := func(n int) (done int) {
		t.Helper()
		untilWithin(t, 4*time.Minute, fmt.Sprintf("%d merges are done", n), func() error {
			var res struct{ Jobs []struct{ ID, Status string } }
			if err := c.Call(ctx, "GET", "/v1/jobs?kind=MergeRollupTask", nil, &res); err != nil {
				return err
			}
			done = 0
			for _, j := range res.Jobs {
				if j.Status == "DONE" {
					done++
				}
			}
			if done < n {
				return fmt.Errorf("the merges are %v", res.Jobs)
			}
			return nil
		})
		return done
	}
	waitMerges(1)
	c.Kill(t, "minion-0")
	c.Start(t, "minion-0")
	leader, err := c.Leader(ctx)
	must(t, err)
	t.Logf("%s, which leads, is killed", leader.Name)
	c.Kill(t, leader.Name)
	merges := waitMerges(waitMerges(1) + 2)
	c.Start(t, leader.Name) // the final check may call this controller
	stopQueries()
	stopProducer()
	verify(t, c, &ledger)
	var segments int64
	must(t, c.Query(ctx, "SELECT count(DISTINCT _segment) FROM kills", &segments))
	t.Logf("%d queries, %d merges; %d rows are in %d segments", asked.Load(), merges, ledger.Records.Load(), segments)
	if small := ledger.Records.Load() / 800; segments > small*2/3 {
		t.Errorf("%d segments remain; without merges there would be at least %d", segments, small)
	}
}
