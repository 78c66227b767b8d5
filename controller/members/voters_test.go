package members

import (
	"errors"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer/proposertest"
)

func TestInvalidChanges(t *testing.T) {
	v := &Voters{Cluster: proposertest.New(t), Liveness: NewTracker(Config{Now: time.Now}), ID: "c1", Now: time.Now}
	if err := v.checkChange(&pb.ControllersRequest{Remove: "c1"}); !errors.Is(err, api.ErrConflict) {
		t.Errorf("got %v, want %v", err, api.ErrConflict)
	}
	if err := v.checkChange(&pb.ControllersRequest{Add: "c1", Remove: "c1"}); !errors.Is(err, api.ErrConflict) {
		t.Errorf("got %v, want %v", err, api.ErrConflict)
	}
	if err := v.checkChange(&pb.ControllersRequest{Add: "c2"}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("got %v, want %v", err, api.ErrNotFound)
	}
}

func TestJoinRequestExpires(t *testing.T) {
	now := time.Now()
	v := &Voters{Cluster: proposertest.New(t), ID: "c1", Now: func() time.Time { return now }}
	_, err := v.Join(t.Context(), &pb.JoinRequest{Id: "c2", Empty: true}, false)
	if err != nil {
		t.Fatal(err)
	}
	if err := v.checkChange(&pb.ControllersRequest{Add: "c2"}); err != nil {
		t.Fatal(err)
	}
	now = now.Add(2 * candidateExpiry)
	if err := v.checkChange(&pb.ControllersRequest{Add: "c2"}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("got %v, want %v", err, api.ErrNotFound)
	}
}
