package state

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// A lock command that arrives late does not undo a later release.
func TestLateLockCommands(t *testing.T) {
	ls, e := &lockTable{}, logEntry{Command: &pb.Command{}}
	lock := []*pb.Lock{{Key: 7}}
	update := func(sequence uint64, session *pb.SessionLocks, want pb.LockOutcome) {
		t.Helper()
		c := &pb.UpdateLocks{Lease: "a", Create: true, Sequence: sequence, Session: session}
		got, err := ls.Update(e, c, func([]*pb.Lock) error { return nil })
		if err != nil || !proto.Equal(got, &pb.UpdateLocksResult{Outcome: want}) {
			t.Errorf("command %d: %v, %v; want %v", sequence, got, err, want)
		}
	}
	request := &pb.SessionLocks{Session: 1, Requested: lock}
	update(1, request, pb.LockOutcome_LOCK_GRANTED)
	update(1, request, pb.LockOutcome_LOCK_GRANTED)
	update(2, &pb.SessionLocks{Session: 1}, pb.LockOutcome_LOCK_GRANTED)
	update(1, request, pb.LockOutcome_LOCK_STALE)
	update(3, nil, pb.LockOutcome_LOCK_GRANTED)
	update(1, request, pb.LockOutcome_LOCK_STALE)
	update(5, &pb.SessionLocks{Session: 2, Requested: lock}, pb.LockOutcome_LOCK_GRANTED)
	update(4, nil, pb.LockOutcome_LOCK_GRANTED) // a delayed lease renewal must not drop session 2's lock
	update(6, &pb.SessionLocks{Session: 3, Requested: lock}, pb.LockOutcome_LOCK_BUSY)

	e.Command.TimeMicros = 1e9
	if _, err := ls.Update(e, &pb.UpdateLocks{Lease: "a", Sequence: 7}, nil); !errors.Is(err, api.ErrFenced) || !strings.Contains(err.Error(), "expired") {
		t.Errorf("renewing an expired lease: %v", err)
	}
}

func TestIncrementalLockCommands(t *testing.T) {
	ls, e := &lockTable{}, logEntry{Command: &pb.Command{}}
	var sequence uint64
	request := func(session uint64, key int64, want pb.LockOutcome) {
		t.Helper()
		sequence++
		locks := &pb.SessionLocks{Session: session, Requested: []*pb.Lock{{Key: key}}}
		c := &pb.UpdateLocks{Lease: "a", Create: true, Sequence: sequence, Session: locks, Incremental: true, Wait: true}
		for range 2 { // the proposer may repeat a command
			got, err := ls.Update(e, c, func([]*pb.Lock) error { return nil })
			if err != nil || !proto.Equal(got, &pb.UpdateLocksResult{Outcome: want}) {
				t.Fatalf("session %d, key %d: %v, %v; want %v", session, key, got, err, want)
			}
		}
	}
	for session := range uint64(5) {
		request(session, int64(session), pb.LockOutcome_LOCK_GRANTED)
	}
	for session := range uint64(3) {
		request(session, int64(session+1), pb.LockOutcome_LOCK_BUSY)
	}
	request(4, 0, pb.LockOutcome_LOCK_BUSY)
	request(3, 0, pb.LockOutcome_LOCK_DEADLOCK)
	for _, s := range ls.otherSessions(lockOwner{}) {
		if len(s.Held) != 1 {
			t.Errorf("session %d holds %v", s.Session, s.Held)
		}
	}
}

// A late copy of a request that was busy must not acquire the lock, which the session would never release.
func TestRepeatedTryLockStaysBusy(t *testing.T) {
	ls, e := &lockTable{}, logEntry{Command: &pb.Command{}}
	lock := []*pb.Lock{{Key: 7}}
	update := func(sequence, session uint64, wanted, released []*pb.Lock, want pb.LockOutcome) {
		t.Helper()
		locks := &pb.SessionLocks{Session: session, Requested: wanted}
		c := &pb.UpdateLocks{Lease: "a", Create: true, Sequence: sequence, Session: locks, Incremental: true, Released: released}
		got, err := ls.Update(e, c, func([]*pb.Lock) error { return nil })
		if err != nil || !proto.Equal(got, &pb.UpdateLocksResult{Outcome: want}) {
			t.Errorf("command %d: %v, %v; want %v", sequence, got, err, want)
		}
	}
	update(1, 1, lock, nil, pb.LockOutcome_LOCK_GRANTED)
	update(1, 1, lock, nil, pb.LockOutcome_LOCK_GRANTED)
	update(2, 2, lock, nil, pb.LockOutcome_LOCK_BUSY)
	update(3, 1, nil, lock, pb.LockOutcome_LOCK_GRANTED)
	update(2, 2, lock, nil, pb.LockOutcome_LOCK_BUSY)
	update(4, 3, lock, nil, pb.LockOutcome_LOCK_GRANTED)
}
