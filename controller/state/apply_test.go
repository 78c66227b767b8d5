package state

import (
	"runtime"
	"testing"
	"weak"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestStateDoesNotRetainItsPredecessor(t *testing.T) {
	renew := &pb.Command{Body: &pb.Command_UpdateLocks{UpdateLocks: &pb.UpdateLocks{Lease: "a", Create: true}}}
	s, _ := New().Apply(1, renew)
	old := weak.Make(s)
	s, _ = s.Apply(2, renew)
	runtime.GC()
	if old.Value() != nil {
		t.Error("the previous state is still reachable")
	}
	runtime.KeepAlive(s)
}
