package subtasks

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer/proposertest"
	"github.com/alluviumdb/alluvium/controller/state"
)

func TestReportOfUnknownAttemptIsLost(t *testing.T) {
	s := New(Config{Cluster: proposertest.New(t)})
	res, err := s.ReportSubtask(t.Context(), &pb.ReportSubtaskRequest{InstanceId: "m1", Load: 99, Status: pb.SubtaskStatus_SUBTASK_BUILT})
	if err != nil {
		t.Fatal(err)
	}
	if !res.Lost {
		t.Error("the minion was not told to stop")
	}
}

func TestUnreadablePlanFailsJob(t *testing.T) {
	next, err := New(Config{}).Step(t.Context(), state.New(), &pb.Job{Parameters: []byte("{")})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := next.Status, pb.JobStatus_JOB_FAILED; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
