package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
)

func TestValidateReadsRejectsStreamTables(t *testing.T) {
	m := newMachine(t)
	m.must(putSchema("t", "a"))
	m.must(createTable("t", "a"))
	validate := func(table uint32) *pb.Command {
		reads := &pb.ValidateReads{Tables: []*pb.TableRead{{TableId: table, Index: m.index}}}
		return &pb.Command{Version: cmdversion.WithLocks, Body: &pb.Command_ValidateReads{ValidateReads: reads}}
	}
	m.rejected(api.ErrUnsupported, "populated from a stream", validate(1))
	m.rejected(api.ErrConflict, "dropped", validate(2))
}

// TestEntriesOfOlderLeader applies commands that an upgraded broker proposed through a leader on
// the previous release. The outcome must be the same as on that leader, or the controllers' states
// would diverge.
func TestEntriesOfOlderLeader(t *testing.T) {
	h := newHistory(t)
	write := h.command(1, nil, h.writes(h.a, 1, "x"))
	write.Version = cmdversion.WithHorizons
	validate := &pb.Command{Version: 1, Body: &pb.Command_ValidateReads{ValidateReads: &pb.ValidateReads{}}}
	batch := &pb.Command{Version: write.Version, Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{validate, write}}}}
	if h.apply(batch).Err() == nil {
		t.Error("a batch that the leader rejected was applied")
	}
	write.GetCommitWrites().Request = &pb.RequestKey{Key: []byte("k")}
	h.must(write)
	h.must(write)
}
