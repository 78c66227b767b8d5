package session

import (
	"context"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/stmt"
)

// A statement that waits for a lock must give up its admission slot. Otherwise waiters could occupy
// all slots, and the lock's holder could never run the statement that releases it.
func TestLockWaitReleasesAdmissionSlot(t *testing.T) {
	s := newSession(t, nil)
	r := s.newResult(&stmt.Prepared{})
	requests := 0
	propose := func(_ context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
		if len(cmd.GetUpdateLocks().GetSession().GetRequested()) == 0 {
			return &pb.ApplyResponse{}, nil
		}
		if requests++; requests == 1 {
			busy, err := proto.Marshal(&pb.UpdateLocksResult{Outcome: pb.LockOutcome_LOCK_BUSY})
			return &pb.ApplyResponse{Result: busy}, err
		}
		if r.exec.Admitted() {
			t.Error("the waiting statement still has its slot")
		}
		return &pb.ApplyResponse{}, nil
	}
	s.eng.cfg.Locks = locks.NewManager(locks.Config{Propose: propose, AwaitIndex: func(context.Context, uint64) error { return nil }})
	defer s.eng.cfg.Locks.Close()
	s.beginStatement(t.Context(), &r.exec, "")
	defer r.Close()
	if err := r.exec.Admit(); err != nil {
		t.Fatal(err)
	}
	granted, err := s.acquireLock(true, func(h *locks.Holder, w *locks.Wait) (bool, error) {
		return h.LockAdvisory(r.exec.Ctx, locks.Advisory{Key: 1}, false, w)
	})
	if !granted || err != nil || !r.exec.Admitted() {
		t.Errorf("granted %v, error %v, has a slot %v", granted, err, r.exec.Admitted())
	}
}
