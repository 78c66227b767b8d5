package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Once a wipe job has started to erase the remaining copies of purged rows, the table's blocks in
// older objects cannot be committed.
func TestWipeFencesUploadedBlocks(t *testing.T) {
	m, tab := writable(t)
	begin := func(kind string, table uint32) *pb.Command {
		return &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: kind, TableId: table}}}}
	}
	old := m.newObject("old")
	purge := m.job(begin(clusterstate.JobPurge, tab))
	m.must(begin(clusterstate.JobWipe, 0))
	m.must(m.uploadedWrite(tab, old)) // the purge is still running
	m.must(&pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: &pb.AdvanceJob{Id: purge.Id, ExpectedVersion: purge.Version, Status: pb.JobStatus_JOB_DONE}}})
	m.must(begin(clusterstate.JobWipe, 0))
	m.rejected(api.ErrConflict, "were erased after", m.uploadedWrite(tab, old))
	// A wipe without a new purge does not disturb the table's writers.
	recent := m.newObject("recent")
	m.must(begin(clusterstate.JobWipe, 0))
	m.must(m.uploadedWrite(tab, recent))
}
