package tasks

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// Status is where a unit stands.
type Status string

// The statuses of units.
const (
	Waiting  Status = "WAITING"   // for a worker
	Running  Status = "RUNNING"   // a worker makes the new segments
	Built    Status = "BUILT"     // servers load them
	Done     Status = "DONE"      // they have taken the place of the old ones
	Overtook Status = "OVERTAKEN" // the old ones went or changed before: the next task sees to it
	Failed   Status = "FAILED"    // all attempts did
)

// Over tells whether nothing more happens to the unit.
func (s Status) Over() bool { return s == Done || s == Overtook || s == Failed }

// MaxAttempts bounds the attempts at a unit, and pause is how long it rests after
// the first that failed; after the next one twice as long.
const (
	MaxAttempts = 4
	pause       = 20 * time.Second
)

// UnitState is a unit as people see it.
type UnitState struct {
	Status   Status `json:"status"`
	Attempts int    `json:"attempts"`
	Worker   string `json:"worker,omitempty"` // of the last attempt
	Load     uint64 `json:"load,omitempty"`   // by which the last attempt is known
	// What it made.
	Segments uint64 `json:"segments,omitempty"`
	Rows     uint64 `json:"rows,omitempty"`
	Bytes    uint64 `json:"bytes,omitempty"`
	Error    string `json:"error,omitempty"` // of the last attempt that failed
	// Result is what the type of task tells of it.
	Result   json.RawMessage `json:"result,omitempty"`
	Started  int64           `json:"startedMillis,omitempty"`
	Finished int64           `json:"finishedMillis,omitempty"`
}

// Progress is that of a task's job.
type Progress struct {
	Units []UnitState `json:"units"`
}

// Standing tells where the units of an open task stand.
func Standing(st *state.State, job *pb.Job, plan Plan) []UnitState {
	out := make([]UnitState, len(plan.Units))
	for i := range out {
		out[i].Status = Waiting
	}
	for l := range st.JobLoads(job.Number) {
		if int(l.Unit) < len(out) {
			out[l.Unit].attempt(l)
		}
	}
	for i := range out {
		u := &out[i]
		switch {
		case u.Status != Waiting:
		case !stands(st, &plan.Units[i]):
			u.Status = Overtook
		case u.Attempts >= MaxAttempts:
			u.Status = Failed
		}
	}
	return out
}

func (u *UnitState) attempt(l *pb.Load) {
	u.Attempts++
	u.Worker, u.Load, u.Started, u.Finished = l.Worker, l.Id, l.CreatedMicros/1000, l.FinishedMicros/1000
	u.Segments, u.Rows, u.Bytes = l.Segments, l.Rows, l.Bytes
	if json.Valid([]byte(l.Result)) {
		u.Result = json.RawMessage(l.Result)
	}
	switch {
	case l.Status == pb.LoadStatus_LOAD_COMMITTED:
		u.Status = Done
	case l.Status == pb.LoadStatus_LOAD_ABORTED:
		u.Status, u.Error = Waiting, l.Reason
	case l.Built:
		u.Status = Built
	default:
		u.Status = Running
	}
}

// stands tells whether all that a unit reads is still there, as is the table that it is
// for, and the task is where it was.
func stands(st *state.State, u *Unit) bool {
	if u.Table != 0 && st.Table(u.Table) == nil {
		return false
	}
	for _, names := range [][]string{u.Replaces, u.Reads} {
		for _, name := range names {
			if seg := st.Segment(name); seg == nil || !api.Visible(seg) {
				return false
			}
		}
	}
	for _, m := range u.Marks {
		if st.Table(m.Table).GetTaskMarks()[m.Type] != m.Was {
			return false
		}
	}
	return true
}

// ready tells whether a waiting unit may be given to a worker.
func (u *UnitState) ready(now time.Time) bool {
	if u.Status != Waiting {
		return false
	}
	return u.Attempts == 0 || now.Sub(time.UnixMilli(u.Finished)) >= pause<<(u.Attempts-1)
}

// Step returns what is to be noted of a running task, nil for nothing new.
func Step(st *state.State, job *pb.Job, plan Plan) *pb.AdvanceJob {
	units := Standing(st, job, plan)
	next := &pb.AdvanceJob{Total: uint64(len(units))}
	failed, why := 0, ""
	for i, u := range units {
		if u.Status.Over() {
			next.Done++
		}
		if u.Status == Failed {
			failed, why = failed+1, fmt.Sprintf("subtask %d: %s", i, u.Error)
		}
	}
	raw, err := json.Marshal(Progress{units})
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
		next.Status, next.Error = pb.JobStatus_JOB_FAILED, fmt.Sprintf("%d of %d subtasks failed, %s", failed, len(units), why)
	default:
		next.Status = pb.JobStatus_JOB_DONE
	}
	return next
}
