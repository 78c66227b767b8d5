package state

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// A lock command that arrives late does not undo a later release.
func TestLateLockCommands(t *testing.T) {
	m := newMachine(t)
	lock := []*pb.Lock{{Key: 7}}
	update := func(sequence uint64, session *pb.SessionLocks, want pb.LockOutcome) {
		t.Helper()
		c := &pb.UpdateLocks{Lease: "a", Create: true, Sequence: sequence, Session: session}
		var got pb.UpdateLocksResult
		if err := proto.Unmarshal(m.must(&pb.Command{Body: &pb.Command_UpdateLocks{UpdateLocks: c}}).Answer, &got); err != nil || got.Outcome != want {
			t.Errorf("command %d: %v, %v; want %v", sequence, got.Outcome, err, want)
		}
	}
	request := &pb.SessionLocks{Session: 1, Wanted: lock}
	update(1, request, pb.LockOutcome_LOCK_GRANTED)
	update(1, request, pb.LockOutcome_LOCK_GRANTED)
	update(2, &pb.SessionLocks{Session: 1}, pb.LockOutcome_LOCK_GRANTED)
	update(1, request, pb.LockOutcome_LOCK_STALE)
	update(3, nil, pb.LockOutcome_LOCK_GRANTED)
	update(1, request, pb.LockOutcome_LOCK_STALE)
	update(5, &pb.SessionLocks{Session: 2, Wanted: lock}, pb.LockOutcome_LOCK_GRANTED)
	update(4, nil, pb.LockOutcome_LOCK_GRANTED) // a renewal from before session 2 existed
	update(6, &pb.SessionLocks{Session: 3, Wanted: lock}, pb.LockOutcome_LOCK_BUSY)

	expired := &pb.Command{TimeMicros: 1e9, Body: &pb.Command_UpdateLocks{UpdateLocks: &pb.UpdateLocks{Lease: "a", Sequence: 7}}}
	m.rejected(api.ErrFenced, "expired", expired)
}

func TestValidateReadsRejectsStreamTables(t *testing.T) {
	m := newMachine(t)
	m.must(putSchema("t", "a"))
	m.must(createTable("t", "a"))
	validate := func(table uint32) *pb.Command {
		reads := &pb.ValidateReads{Tables: []*pb.TableRead{{TableId: table, Index: m.index}}}
		return &pb.Command{Body: &pb.Command_ValidateReads{ValidateReads: reads}}
	}
	m.rejected(api.ErrUnsupported, "stream table", validate(1))
	m.rejected(api.ErrConflict, "dropped", validate(2))
}
