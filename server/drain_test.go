package server

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// drain drains the server, and waits until the job has succeeded.
func (c *cluster) drain() {
	c.t.Helper()
	c.call("POST", "/v1/instances/"+c.id+"/drain", nil)
	eventually(c.t, c.id+" is drained", func() bool {
		return slices.ContainsFunc(slices.Collect(c.ctl.State().Jobs()), func(job *pb.Job) bool {
			return job.Kind == "drain" && job.Status == pb.JobStatus_JOB_DONE
		})
	})
}

// Once the topic is deleted, a new replica cannot reread the unsealed rows. It must copy them from the drained server.
func TestDrainAfterStreamIsDeleted(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		a := newCluster(t, 2, 100, "")
		a.add(0, 0, 50)
		a.awaitEvents(50)
		a.stream.Delete()
		b := a.second()
		a.drain()
		b.awaitEvents(50)
	})
}

// Kafka's reader does not return the error for a deleted topic, but retries and reports each attempt.
func TestDrainWhileSourceWaitsForStream(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		a := newCluster(t, 1, 100, "")
		a.add(0, 0, 50)
		a.awaitEvents(50)
		waiting := &replicaStream{Stream: a.stream}
		waiting.held.Store(true)
		var retries sync.WaitGroup
		t.Cleanup(retries.Wait)
		spare := *a
		spare.open = func() ingest.Source { return waiting }
		spare.opened = func(onRetry ingest.RetryFunc) {
			retries.Go(func() {
				for attempt := 1; retry.Sleep(t.Context(), time.Second); attempt++ {
					onRetry(0, attempt, ingest.ErrNoStream)
				}
			})
		}
		b := spare.second()
		a.drain()
		b.awaitEvents(50)
	})
}

// Under a rate limit, a new replica may never get near the end of the stream, nor gain on the old replica.
func TestDrainUnderRateLimit(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		a := newCluster(t, 1, 1_000_000, `,"topic.consumption.rate.limit":"100"`)
		a.add(0, 0, 40_000)
		time.Sleep(90 * time.Second)
		before, _, err := a.total()
		if err != nil {
			t.Fatal(err)
		}
		b := a.second()
		a.drain()
		if after, _, err := b.total(); err != nil || after < before || after > 2*before {
			t.Errorf("%d rows before the drain, and %d after it: %v", before, after, err)
		}
	})
}
