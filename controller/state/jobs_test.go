package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/controller/state/jobstate"
)

// jobs applies job commands and checks their status codes.
type jobs struct {
	t  *testing.T
	st *State
}

func (s *jobs) do(cmd *pb.Command, code uint32) {
	s.t.Helper()
	next, res := s.st.Apply(s.st.Index+1, cmd)
	if res.Code != code {
		s.t.Fatalf("%s: %d %s, want %d", cmdversion.Kind(cmd), res.Code, res.Error, code)
	}
	s.st = next
}

func (s *jobs) begin(kind string, parent uint64, code uint32, locks ...string) string {
	s.t.Helper()
	s.do(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: kind, Locks: locks, Parent: parent}}}}, code)
	return fmt.Sprintf("%s-%d", kind, s.st.Index)
}

func (s *jobs) advance(id string, version uint64, status pb.JobStatus, code uint32) {
	s.t.Helper()
	s.do(&pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: &pb.AdvanceJob{Id: id, ExpectedVersion: version, Done: 1, Total: 2, Status: status}}}, code)
}

func (s *jobs) steer(id string, status pb.JobStatus, code uint32) {
	s.t.Helper()
	s.do(&pb.Command{Body: &pb.Command_SteerJob{SteerJob: &pb.SteerJob{Id: id, Status: status, Reason: "r"}}}, code)
}

func TestJobs(t *testing.T) {
	s := &jobs{t: t, st: New()}
	a := s.begin("rebalance", 0, 0, "place/1")
	s.begin("drain", 0, 409, "x", "place/1")
	part := s.begin("rebalance", s.st.Job(a).Number, 0, "place/2")
	s.steer("rebalance-99", pb.JobStatus_JOB_PAUSED, 404)
	before := s.st.Job(a).Version
	s.steer(a, pb.JobStatus_JOB_PAUSED, 0)
	if s.st.Job(part).Status != pb.JobStatus_JOB_PAUSED {
		t.Error("a child job runs while its parent is paused")
	}
	s.advance(a, before, pb.JobStatus_JOB_DONE, 409) // rejected: based on the job version before the pause
	s.begin("drain", 0, 409, "place/1")              // a paused job keeps its locks
	s.steer(a, pb.JobStatus_JOB_RUNNING, 0)
	s.advance(a, s.st.Job(a).Version, pb.JobStatus_JOB_CANCELLED, 400)
	s.advance(a, s.st.Job(a).Version, pb.JobStatus_JOB_DONE, 0)
	s.steer(a, pb.JobStatus_JOB_CANCELLED, 409)
	s.begin("drain", 0, 0, "place/1")
	if j := s.st.Job(a); j.Done != 1 || j.Total != 2 || j.FinishedMicros != j.CreatedMicros || j.Status != pb.JobStatus_JOB_DONE {
		t.Errorf("job: %v", j)
	}
}

func TestJobHistoryIsBounded(t *testing.T) {
	s := &jobs{t: t, st: New()}
	rare := s.begin("rare", 0, 0)
	s.steer(rare, pb.JobStatus_JOB_CANCELLED, 0)
	open := s.begin("often", 0, 0)
	for range jobstate.MaxFinishedJobsPerKind + 5 {
		s.steer(s.begin("often", 0, 0), pb.JobStatus_JOB_CANCELLED, 0)
	}
	if n := len(slices.Collect(s.st.Jobs())); n != jobstate.MaxFinishedJobsPerKind+2 {
		t.Errorf("%d jobs are kept", n)
	}
	if s.st.Job(rare) == nil || s.st.Job(open) == nil {
		t.Error("frequent jobs evicted a rare or open job")
	}
}
