package controller

import (
	"context"
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestJobLifecycle runs a job on the leader through a step that fails once, a pause and a
// cancellation.
func TestJobLifecycle(t *testing.T) { testutil.VirtualTime(t, testJobLifecycle) }

func testJobLifecycle(t *testing.T) {
	n := startSingleNode(t, nil)
	steps := make(chan struct{})
	failed := false
	count := func(ctx context.Context, _ *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
		if !failed {
			failed = true
			return nil, errors.New("not now")
		}
		select {
		case <-steps:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		next := &pb.AdvanceJob{Done: job.Done + 1, Total: 2}
		if next.Done == 2 {
			next.Status = pb.JobStatus_JOB_DONE
		}
		return next, nil
	}
	n.jobs.Register("count", count)
	job, err := n.jobs.Begin(t.Context(), &pb.Job{Kind: "count", Subject: "two"})
	if err != nil {
		t.Fatal(err)
	}
	status := func() string {
		var info rest.JobInfo
		n.get(t, "/v1/jobs/"+job.Id, &info)
		return info.Status
	}
	steps <- struct{}{}
	eventually(t, "a step is noted", func() bool { return n.State().Job(job.Id).Done == 1 })
	if code, body := n.call(t, "POST", "/v1/jobs/"+job.Id+"/pause", ""); code != 200 || status() != "PAUSED" {
		t.Fatalf("pause: %d %s", code, body)
	}
	if code, _ := n.call(t, "POST", "/v1/jobs/"+job.Id+"/resume", ""); code != 200 || status() != "RUNNING" {
		t.Fatal("the job did not resume")
	}
	close(steps)
	eventually(t, "the job is done", func() bool { return status() == "DONE" })
	if code, _ := n.call(t, "POST", "/v1/jobs/"+job.Id+"/cancel", ""); code != 409 {
		t.Errorf("canceling a finished job: status %d", code)
	}
	var list struct{ Jobs []rest.JobInfo }
	n.get(t, "/v1/jobs?kind=count&status=done", &list)
	if len(list.Jobs) != 1 || list.Jobs[0].Done != 2 {
		t.Errorf("jobs: %+v", list.Jobs)
	}
}
