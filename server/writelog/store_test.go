package writelog

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestBlocksThatAreNeverCommitted(t *testing.T) {
	table := func(id uint32) *pb.Change {
		return &pb.Change{Entity: &pb.Change_Table{Table: &pb.Table{Id: id, Name: fmt.Sprint("t", id)}}}
	}
	fence := &pb.Change{Entity: &pb.Change_Partition{Partition: &pb.Partition{TableId: 10, Id: clusterstate.WritePartition, StagedFromMicros: 50}}}
	gone := neverCommitted(clusterview.New("test", slog.New(slog.DiscardHandler)).State().With([]*pb.Change{table(10), fence, table(12)}))
	f := func(id string, staged int64, want bool) {
		t.Helper()
		if got := gone(id, time.UnixMicro(staged)); got != want {
			t.Errorf("block %s of the time %d: %v", id, staged, got)
		}
	}
	f(clusterstate.BlockID("w", 1, 10), 49, true)
	f(clusterstate.BlockID("w", 1, 10), 50, false)
	f(clusterstate.BlockID("w", 1, 11), 99, true) // its table was dropped
	f(clusterstate.BlockID("w", 1, 12), 1, false)
	f(clusterstate.BlockID("w", 1, 13), 1, false) // table 13 may be newer than this server's cluster state
	f("w-1", 1, false)                            // a malformed ID
}
