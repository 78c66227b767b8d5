package taskapi

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/tasks"
)

// The Pinot state of an unfinished subtask depends on whether its job is running, paused or
// cancelled.
func TestCountSubtasks(t *testing.T) {
	subtasks := []tasks.SubtaskState{{Status: tasks.Done}, {Status: tasks.Failed}, {Status: tasks.Running}, {Status: tasks.Waiting}}
	for status, counts := range map[pb.JobStatus]taskCount{
		pb.JobStatus_JOB_RUNNING:   {Total: 4, Completed: 1, Error: 1, Running: 1, Waiting: 1},
		pb.JobStatus_JOB_PAUSED:    {Total: 4, Completed: 1, Error: 1, Waiting: 2},
		pb.JobStatus_JOB_CANCELLED: {Total: 4, Completed: 1, Error: 1, Aborted: 2},
	} {
		if got, want := countSubtasks(&pb.Job{Status: status}, subtasks), counts; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
