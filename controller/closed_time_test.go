package controller

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A time barrier guarantees readers that no later commit gets a timestamp at or before it. A commit
// that is timestamped before the barrier but reaches the leader after it must therefore have its
// timestamp advanced.
func TestCommitFollowsTimeBarrier(t *testing.T) {
	testutil.VirtualTime(t, testCommitFollowsTimeBarrier)
}

func testCommitFollowsTimeBarrier(t *testing.T) {
	n := startSingleNode(t, nil)
	register(t, n, serverInstance("s1", 1))
	tab := temporalTable(t, n)
	proposed, read := time.Now().UnixMicro(), time.Now().Add(time.Second).UnixMicro()
	if _, err := n.Propose(t.Context(), clusterstate.TimeBarrier(read)); err != nil {
		t.Fatal(err)
	}
	writes := &pb.CommitWrites{Tables: []*pb.TableWrites{{TableId: tab.Id, Rollback: clusterstate.RollbackToEmpty}}}
	if _, err := n.Propose(t.Context(), &pb.Command{TimeMicros: proposed, Body: &pb.Command_CommitWrites{CommitWrites: writes}}); err != nil {
		t.Fatal(err)
	}
	if got := n.State().CommitLog().Commit(1).GetTimeMicros(); got <= read {
		t.Errorf("the commit has the timestamp %d, but %d was already read", got, read)
	}
	if _, err := n.Propose(t.Context(), clusterstate.TimeBarrier(time.Now().Add(time.Hour).UnixMicro())); err == nil {
		t.Error("a barrier one hour ahead was accepted")
	}
}
