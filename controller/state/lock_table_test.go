package state

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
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

// lockChain returns n sessions that each hold many rows of one segment. Each but the first waits for the one before it.
func lockChain(n uint32) *lockTable {
	lease := &pb.LockLease{Id: "a", ExpiresMicros: 1}
	for i := range n {
		rows := roaring.New()
		for row := range uint32(1000) {
			rows.Add(row*n + i)
		}
		held := &pb.Lock{TableId: 1, Segment: "s", Rows: clusterstate.EncodeDeleteBitmap(rows)}
		s := &pb.SessionLocks{Session: uint64(i), Held: []*pb.Lock{held}}
		if i > 0 {
			s.Requested = []*pb.Lock{lockOnRow(1, "s", i-1)}
		}
		lease.Sessions = append(lease.Sessions, s)
	}
	lease.Sessions = append(lease.Sessions, &pb.SessionLocks{Session: uint64(n), Held: []*pb.Lock{{Key: 7}}})
	ls := &lockTable{}
	ls.Restore(lease)
	return ls
}

// All commits wait for a search for deadlocks, which compares pairs of sessions.
func TestDeadlockSearchIsBounded(t *testing.T) {
	var sequence uint64
	// wait lets the first session of the chain request a lock.
	wait := func(ls *lockTable, wanted *pb.Lock) (_ pb.LockOutcome, allocated int64, _ error) {
		sequence++
		c := &pb.UpdateLocks{Lease: "a", Sequence: sequence, Incremental: true, Wait: true, Session: &pb.SessionLocks{Requested: []*pb.Lock{wanted}}}
		before := testutil.AllocatedBytes()
		res, err := ls.Update(logEntry{Command: &pb.Command{}}, c, nil)
		return res.(*pb.UpdateLocksResult).Outcome, testutil.AllocatedBytes() - before, err
	}
	ls := lockChain(200)
	if outcome, allocated, err := wait(ls, &pb.Lock{Key: 7}); outcome != pb.LockOutcome_LOCK_BUSY || allocated > 10<<20 || err != nil {
		t.Errorf("the first request: %v, %v after allocating %d bytes", outcome, err, allocated)
	}
	if outcome, allocated, err := wait(ls, &pb.Lock{Key: 7}); outcome != pb.LockOutcome_LOCK_BUSY || allocated > 500<<10 || err != nil {
		t.Errorf("the repeated request: %v, %v after allocating %d bytes", outcome, err, allocated)
	}
	if outcome, _, err := wait(ls, lockOnRow(1, "s", 199)); outcome != pb.LockOutcome_LOCK_DEADLOCK || err != nil {
		t.Errorf("a request that closes the chain: %v, %v", outcome, err)
	}
	if outcome, _, err := wait(lockChain(800), &pb.Lock{Key: 7}); !errors.Is(err, &api.Error{Code: http.StatusInsufficientStorage}) {
		t.Errorf("a request behind a very long chain: %v, %v", outcome, err)
	}
}
