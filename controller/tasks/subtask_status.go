package tasks

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// Status is the status of a subtask.
type Status string

// Subtask statuses.
const (
	Waiting   Status = "WAITING"   // waiting for a worker
	Running   Status = "RUNNING"   // a worker is building the new segments
	Built     Status = "BUILT"     // servers are loading the new segments
	Done      Status = "DONE"      // the new segments have replaced the inputs
	Overtaken Status = "OVERTAKEN" // skipped because the inputs changed; a later task may redo the work
	Failed    Status = "FAILED"    // all attempts failed
)

// IsTerminal reports whether the status is terminal.
func (s Status) IsTerminal() bool { return s == Done || s == Overtaken || s == Failed }

// A subtask is tried up to MaxAttempts times, with exponential backoff from initialBackoff.
const (
	MaxAttempts    = state.MaxSubtaskAttempts
	initialBackoff = 20 * time.Second
)

// SubtaskState is the user-visible state of a subtask.
type SubtaskState struct {
	Status   Status `json:"status"`
	Attempts int    `json:"attempts"`
	Worker   string `json:"worker,omitempty"` // worker that ran the last attempt
	Load     uint64 `json:"load,omitempty"`   // ID of the last attempt
	// Segments, Rows and Bytes are the size of the subtask's output.
	Segments uint64 `json:"segments,omitempty"`
	Rows     uint64 `json:"rows,omitempty"`
	Bytes    uint64 `json:"bytes,omitempty"`
	Error    string `json:"error,omitempty"` // error of the most recent failed attempt
	// Result is specific to the task type.
	Result   json.RawMessage `json:"result,omitempty"`
	Started  int64           `json:"startedMillis,omitempty"`
	Finished int64           `json:"finishedMillis,omitempty"`
}

// Progress is the JSON stored in a task's Job.Progress.
type Progress struct {
	Subtasks []SubtaskState `json:"subtasks"`
}

// SubtaskStates derives the state of each subtask of an open task from its attempts.
func SubtaskStates(st *state.State, job *pb.Job, plan Plan) []SubtaskState {
	out := make([]SubtaskState, len(plan.Subtasks))
	for i := range out {
		out[i].Status = Waiting
	}
	for l := range st.JobLoads(job.Number) {
		if int(l.Subtask) < len(out) {
			out[l.Subtask].attempt(l)
		}
	}
	for i := range out {
		s := &out[i]
		switch {
		case s.Status != Waiting:
		case !inputsValid(st, &plan.Subtasks[i]):
			s.Status = Overtaken
		case s.Attempts >= MaxAttempts, strings.HasPrefix(s.Error, clusterstate.RemovalRejected):
			s.Status = Failed
		}
	}
	return out
}

func (s *SubtaskState) attempt(l *pb.Load) {
	s.Attempts++
	s.Worker, s.Load, s.Started, s.Finished = l.Worker, l.Id, l.CreatedMicros/1000, l.FinishedMicros/1000
	s.Segments, s.Rows, s.Bytes = l.Segments, l.Rows, l.Bytes
	if json.Valid([]byte(l.Result)) {
		s.Result = json.RawMessage(l.Result)
	}
	switch {
	case l.Status == pb.LoadStatus_LOAD_COMMITTED:
		s.Status = Done
	case l.Status == pb.LoadStatus_LOAD_ABORTED:
		s.Status, s.Error = Waiting, l.Reason
	case l.Built:
		s.Status = Built
	default:
		s.Status = Running
	}
}

// inputsValid reports whether a subtask's table and input segments still exist and its watermarks
// are unchanged.
func inputsValid(st *state.State, s *Subtask) bool {
	if s.Table != 0 && st.Table(s.Table) == nil {
		return false
	}
	for _, names := range [][]string{s.Replaces, s.Reads} {
		for _, name := range names {
			if seg := st.Segment(name); seg == nil || !clusterstate.Visible(seg) {
				return false
			}
		}
	}
	for _, m := range s.Watermarks {
		if st.Table(m.Table).GetTaskWatermarks()[m.Type] != m.Expected {
			return false
		}
	}
	return true
}

// ready reports whether a subtask is waiting and its backoff has elapsed.
func (s *SubtaskState) ready(now time.Time) bool {
	if s.Status != Waiting {
		return false
	}
	return s.Attempts == 0 || now.Sub(time.UnixMilli(s.Finished)) >= retry.Delay(s.Attempts-1, initialBackoff, math.MaxInt64)
}

// Step returns the progress update of a running task, or nil if nothing changed.
func Step(st *state.State, job *pb.Job, plan Plan) *pb.AdvanceJob {
	subtasks := SubtaskStates(st, job, plan)
	next := &pb.AdvanceJob{Total: uint64(len(subtasks))}
	failed, why := 0, ""
	for i, s := range subtasks {
		if s.Status.IsTerminal() {
			next.Done++
		}
		if s.Status == Failed {
			failed, why = failed+1, fmt.Sprintf("subtask %d: %s", i, s.Error)
		}
	}
	raw, err := json.Marshal(Progress{subtasks})
	if err != nil {
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: err.Error()}
	}
	next.Progress = raw
	switch {
	case next.Done < next.Total:
		if string(job.Progress) == string(raw) {
			return nil
		}
	case failed > 0:
		next.Status, next.Error = pb.JobStatus_JOB_FAILED, fmt.Sprintf("%d of %d subtasks failed, %s", failed, len(subtasks), why)
	default:
		next.Status = pb.JobStatus_JOB_DONE
	}
	return next
}
