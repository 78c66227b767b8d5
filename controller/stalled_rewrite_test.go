package controller

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Retention waits for a rewrite however long a minion works on it, but not forever if no minion does.
func TestRetentionResumesWhenRewriteStalls(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n, advance := startWithFastClock(t)
		seg := n.createExpiringTable(t, "events")
		n.jobs.Register(schema.TaskRewrite, nil) // the test takes the steps
		job, err := tasks.Job(schema.TaskRewrite, n.State().Table(seg.TableId), "admin", tasks.Plan{})
		if err == nil {
			job, err = n.jobs.Begin(t.Context(), job)
		}
		if err != nil {
			t.Fatal(err)
		}
		apply := func(cmd *pb.Command) {
			t.Helper()
			if _, err := n.cluster.Propose(t.Context(), cmd); err != nil {
				t.Fatal(err)
			}
		}
		expectAfter := func(d time.Duration, wantKept bool) {
			t.Helper()
			advance(d)
			time.Sleep(2 * retentionPeriod)
			if kept := clusterstate.Visible(n.State().Segment(seg.Name)); kept != wantKept {
				t.Fatalf("after %v more, the expired segment is kept: %t", d, kept)
			}
		}
		apply(&pb.Command{Body: &pb.Command_BeginRewriteRound{BeginRewriteRound: &pb.BeginRewriteRound{Job: job.Number, Round: 1, Layout: &pb.BucketLayout{Buckets: 2}}}})
		attempt, err := n.cluster.ProposeLoad(t.Context(), &pb.Command{Body: &pb.Command_BeginSwap{BeginSwap: &pb.BeginSwap{Job: job.Number, TableId: seg.TableId, Worker: "m"}}})
		if err != nil {
			t.Fatal(err)
		}
		expectAfter(10*time.Hour, true)
		apply(&pb.Command{Body: &pb.Command_AbortLoad{AbortLoad: &pb.AbortLoad{Load: attempt.Id, Reason: "the lease has expired"}}})
		expectAfter(30*time.Minute, true) // the minion may restart
		expectAfter(30*time.Minute, false)
	})
}
