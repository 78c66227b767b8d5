package state

import (
	"fmt"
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
	m.rejected(api.ErrConflict, "were erased after", m.uploadedWrite(tab, old)) // a purge stays open after it has removed the rows
	old = m.newObject("during")
	m.must(m.uploadedWrite(tab, old))
	m.must(&pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: &pb.AdvanceJob{Id: purge.Id, ExpectedVersion: purge.Version, Status: pb.JobStatus_JOB_DONE}}})
	m.must(begin(clusterstate.JobWipe, 0))
	m.rejected(api.ErrConflict, "were erased after", m.uploadedWrite(tab, old))
	// A wipe without a new purge does not disturb the table's writers.
	recent := m.newObject("recent")
	m.must(begin(clusterstate.JobWipe, 0))
	m.must(m.uploadedWrite(tab, recent))
}

// The job history is trimmed, and operators can delete from it, so a wipe must not depend on it.
func TestWipeFollowsForgottenPurge(t *testing.T) {
	m, tab := writable(t)
	m.must(together(bareTable("source"), bareTable("other")))
	source := m.st.TableByName("source")
	m.must(adoption("clone", m.manifestOf(source)))
	old := m.newObject("old")
	finish := func(kind string, table uint32) *pb.Job {
		j := m.job(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: kind, TableId: table}}}})
		m.must(&pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: &pb.AdvanceJob{Id: j.Id, ExpectedVersion: j.Version, Status: pb.JobStatus_JOB_DONE}}})
		return j
	}
	finish(clusterstate.JobPurge, tab)
	purge := finish(clusterstate.JobPurge, source.Id)
	for i := 0; m.st.Job(purge.Id) != nil; i++ {
		finish(fmt.Sprint("kind", i), 0)
	}
	m.must(together(deleteTable("clone"), deleteTable("other")))
	finish(clusterstate.JobWipe, 0)
	m.expectDropped("other")
	m.rejected(api.ErrConflict, "were erased after", m.uploadedWrite(tab, old))

	// A purge that has been wiped does not cost later clones their UNDROP.
	m.must(adoption("later", m.manifestOf(source)))
	m.must(deleteTable("later"))
	finish(clusterstate.JobWipe, 0)
	m.expectDropped("other later")
}
