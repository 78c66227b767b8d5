package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
)

// jobs applies job commands and checks their status codes.
type jobs struct {
	t  *testing.T
	st *State
}

func (js *jobs) do(cmd *pb.Command, code uint32) {
	js.t.Helper()
	next, res := js.st.Apply(js.st.Index+1, cmd)
	if res.Code != code {
		js.t.Fatalf("%s: %d %s, want %d", cmdversion.Kind(cmd), res.Code, res.Error, code)
	}
	js.st = next
}

func (js *jobs) begin(kind string, parent uint64, code uint32, locks ...string) string {
	js.t.Helper()
	js.do(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: kind, Locks: locks, Parent: parent}}}}, code)
	return fmt.Sprintf("%s-%d", kind, js.st.Index)
}

func (js *jobs) advance(id string, version uint64, status pb.JobStatus, code uint32) {
	js.t.Helper()
	js.do(&pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: &pb.AdvanceJob{Id: id, ExpectedVersion: version, Done: 1, Total: 2, Status: status}}}, code)
}

func (js *jobs) steer(id string, status pb.JobStatus, code uint32) {
	js.t.Helper()
	js.do(&pb.Command{Body: &pb.Command_SetJobStatus{SetJobStatus: &pb.SetJobStatus{Id: id, Status: status, Reason: "r"}}}, code)
}

func TestJobs(t *testing.T) {
	js := &jobs{t: t, st: New()}
	a := js.begin("rebalance", 0, 0, "place/1")
	js.begin("drain", 0, 409, "x", "place/1")
	part := js.begin("rebalance", js.st.Job(a).Number, 0, "place/2")
	js.steer("rebalance-99", pb.JobStatus_JOB_PAUSED, 404)
	before := js.st.Job(a).Version
	js.steer(a, pb.JobStatus_JOB_PAUSED, 0)
	if js.st.Job(part).Status != pb.JobStatus_JOB_PAUSED {
		t.Error("a child job runs while its parent is paused")
	}
	js.advance(a, before, pb.JobStatus_JOB_DONE, 409) // rejected: based on the job version before the pause
	js.begin("drain", 0, 409, "place/1")              // a paused job keeps its locks
	js.steer(a, pb.JobStatus_JOB_RUNNING, 0)
	js.advance(a, js.st.Job(a).Version, pb.JobStatus_JOB_CANCELLED, 400)
	js.advance(a, js.st.Job(a).Version, pb.JobStatus_JOB_DONE, 0)
	js.steer(a, pb.JobStatus_JOB_CANCELLED, 409)
	js.begin("drain", 0, 0, "place/1")
	if j := js.st.Job(a); j.Done != 1 || j.Total != 2 || j.FinishedMicros != j.CreatedMicros || j.Status != pb.JobStatus_JOB_DONE {
		t.Errorf("job: %v", j)
	}
}

func TestJobHistoryIsBounded(t *testing.T) {
	js := &jobs{t: t, st: New()}
	rare := js.begin("rare", 0, 0)
	js.steer(rare, pb.JobStatus_JOB_CANCELLED, 0)
	open := js.begin("often", 0, 0)
	for range maxFinishedJobsPerKind + 5 {
		js.steer(js.begin("often", 0, 0), pb.JobStatus_JOB_CANCELLED, 0)
	}
	if n := len(slices.Collect(js.st.Jobs())); n != maxFinishedJobsPerKind+2 {
		t.Errorf("%d jobs are kept", n)
	}
	if js.st.Job(rare) == nil || js.st.Job(open) == nil {
		t.Error("frequent jobs evicted a rare or open job")
	}
}

// A purge reads from its finished children which segments are clean and how many rows they have lost.
// Its client reads the outcome after it has ended.
func TestLongPurgeOutlivesJobHistory(t *testing.T) {
	js := &jobs{t: t, st: New()}
	count := func() int { return len(slices.Collect(js.st.Jobs())) }
	parent := js.begin(clusterstate.JobPurge, 0, 0)
	var children []string
	for range maxFinishedJobsPerKind + 5 {
		children = append(children, js.begin("part", js.st.Job(parent).Number, 0))
		js.steer(children[len(children)-1], pb.JobStatus_JOB_CANCELLED, 0)
	}
	for i := range maxFinishedJobs + 1 {
		js.steer(js.begin(fmt.Sprint("kind", i), 0, 0), pb.JobStatus_JOB_CANCELLED, 0)
	}
	if js.st.Job(children[0]) == nil || count() != 1+len(children)+maxFinishedJobs {
		t.Errorf("%d jobs are kept, and the first child is %v", count(), js.st.Job(children[0]))
	}
	js.steer(parent, pb.JobStatus_JOB_CANCELLED, 0)
	if count() != maxFinishedJobs || js.st.Job(parent) == nil {
		t.Errorf("%d jobs are kept after the end of the parent, which is %v", count(), js.st.Job(parent))
	}
}
