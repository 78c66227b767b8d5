package tasks

import (
	"encoding/json"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// SubtasksOf returns the subtask states and the plan of an open or finished task. Unfinished
// subtasks of a cancelled task remain WAITING or RUNNING.
func SubtasksOf(st *state.State, job *pb.Job) ([]SubtaskState, Plan, error) {
	plan, err := PlanOf(job)
	if err != nil {
		return nil, plan, err
	}
	if state.JobOpen(job) {
		return SubtaskStates(st, job, plan), plan, nil
	}
	var p Progress
	if len(job.Progress) > 0 {
		if err := json.Unmarshal(job.Progress, &p); err != nil {
			return nil, plan, err
		}
	}
	for len(p.Subtasks) < len(plan.Subtasks) {
		p.Subtasks = append(p.Subtasks, SubtaskState{Status: Waiting})
	}
	return p.Subtasks, plan, nil
}
