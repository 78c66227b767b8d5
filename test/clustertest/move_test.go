//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"
)

// TestMoves drains a server and rebalances under load, and kills the leader midway. Segments have
// one replica, so queries stay correct only if each segment is served at its destination before it
// is dropped at its source.
func TestMoves(t *testing.T) {
	t.Parallel()
	c := Up(t)
	ctx := context.Background()
	must(t, c.Call(ctx, "POST", "/cluster/configs", []byte(`{"alluvium.rebalance":"off"}`), nil))
	var ledger Ledger
	stopProducer := startProducer(t, createKillTable(t, c), 1000, &ledger)
	waitRows(t, c, 30000, 2*time.Minute)
	var asked atomic.Int64
	stopQueries := watchAvailability(t, c, &asked)

	drained := c.Role("server")[0].Instance
	held := func() int {
		var res []struct {
			Servers map[string][]string `json:"serverToSegmentsMap"`
		}
		must(t, c.Call(ctx, "GET", "/segments/kills/servers", nil, &res))
		return len(res[0].Servers[drained])
	}
	run := func(method, path string, during func()) {
		var job struct{ ID, JobID, Status, Error string }
		must(t, c.Call(ctx, method, path, nil, &job))
		if job.ID == "" {
			job.ID = job.JobID
		}
		during()
		untilWithin(t, 3*time.Minute, job.ID+" ends", func() error {
			if err := c.Call(ctx, "GET", "/v1/jobs/"+job.ID, nil, &job); err != nil || job.Status != "RUNNING" {
				return err
			}
			return fmt.Errorf("the job is %+v", job)
		})
		t.Logf("%s: %s %s after %d queries, %s holds %d segments", job.ID, job.Status, job.Error, asked.Load(), drained, held())
		if job.Status != "DONE" {
			t.Errorf("%s is %s: %s", job.ID, job.Status, job.Error)
		}
	}
	if held() == 0 {
		t.Fatalf("%s holds nothing before it is drained", drained)
	}
	run("POST", "/v1/instances/"+drained+"/drain", func() { // the next leader must resume the drain
		killed, err := c.Leader(ctx)
		must(t, err)
		t.Logf("%s, which leads, is killed", killed.Name)
		c.Kill(t, killed.Name)
		until(t, "another controller leads", func() error {
			if leader, err := c.Leader(ctx); err != nil || leader.Name != killed.Name {
				return err
			}
			return fmt.Errorf("%s still counts as the leader", killed.Name)
		})
		c.Start(t, killed.Name)
	})
	if n := held(); n > 0 {
		t.Errorf("%d segments are left on the drained server", n)
	}
	must(t, c.Call(ctx, "DELETE", "/v1/instances/"+drained+"/drain", nil, nil))
	run("POST", "/tables/kills/rebalance", func() {})
	if held() == 0 {
		t.Error("the server got nothing back")
	}
	stopQueries()
	stopProducer()
	verify(t, c, &ledger)
}
