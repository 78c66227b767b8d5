package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Once a wipe job has started to erase the remaining copies of purged rows, write blocks that were
// staged before the purge cannot be committed. The cutoff time does not advance past committed
// blocks that are still needed.
func TestWipeFencesStagedBlocks(t *testing.T) {
	m, tab := writable(t)
	begin := func(kind string, table uint32) *pb.Command {
		return &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: kind, TableId: table}}}}
	}
	write := func(staged int64) *pb.Command {
		return m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "b", Rows: 1, Servers: []string{"a"}, StagedMicros: staged}}})
	}
	purge := m.job(begin(clusterstate.JobPurge, tab))
	m.must(begin(clusterstate.JobWipe, 0))
	// A block staged before the purge can still be committed while the purge is running.
	m.must(write(purge.CreatedMicros - 10))
	m.must(&pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: &pb.AdvanceJob{Id: purge.Id, ExpectedVersion: purge.Version, Status: pb.JobStatus_JOB_DONE}}})
	m.must(begin(clusterstate.JobWipe, 0))
	m.rejected(api.ErrConflict, "were erased after", write(purge.CreatedMicros-11))
	// A block staged too early is rejected even if its rows are stored inline in the commit.
	held := write(purge.CreatedMicros - 11)
	held.GetCommitWrites().Tables[0].Blocks[0].Data = []byte("rows")
	m.rejected(api.ErrConflict, "were erased after", held)
	m.must(write(purge.CreatedMicros - 10))
}
