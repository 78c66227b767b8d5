package state

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestCancelReleasesLocksAndAttempts(t *testing.T) {
	tr, e := &jobTracker{}, logEntry{Index: 1, Command: &pb.Command{}, Emit: func(*pb.Change) {}}
	job := &pb.Job{Kind: "merge", TableId: 7, Locks: []string{"t"}}
	if _, err := tr.BeginJob(e, job); err != nil {
		t.Fatal(err)
	}
	tr.SetLoad(&pb.Load{Id: 2, Job: 1, Cleaned: true})
	e.Index = 3
	if _, err := tr.BeginJob(e, job); !errors.Is(err, api.ErrConflict) {
		t.Errorf("a second job with the same lock: %v", err)
	}
	tr.CancelJobsOf(e, &pb.Table{Id: 7})
	if _, err := tr.BeginJob(e, job); err != nil || tr.Load(2) != nil {
		t.Errorf("after cancellation: %v, attempt %v", err, tr.Load(2))
	}
}
