package minion

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// electingController rejects requests for work until it has elected a leader.
type electingController struct {
	Controller
	electedAt time.Time
	requests  atomic.Int64
}

func (c *electingController) LeaseSubtasks(context.Context, *pb.LeaseSubtasksRequest) (*pb.LeaseSubtasksResponse, error) {
	c.requests.Add(1)
	if time.Now().Before(c.electedAt) {
		return nil, api.ErrUnavailable
	}
	return &pb.LeaseSubtasksResponse{}, nil
}

func TestReadySoonAfterLeaderElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const election = 20 * time.Millisecond
		controller := &electingController{electedAt: time.Now().Add(election)}
		m, err := New(Config{
			Instance: &pb.Instance{Id: "minion"}, Controller: controller, DeepStore: struct{ objstore.Store }{}, Dir: t.TempDir(),
			Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		m.wg.Go(m.runLeaseLoop)

		time.Sleep(3 * election)
		if components, ready := m.Health(); !ready {
			t.Fatalf("not ready %v after the election: %v", 2*election, components)
		}
		before := controller.requests.Load()
		time.Sleep(5 * m.cfg.Poll)
		if got := controller.requests.Load() - before; got != 5 {
			t.Errorf("%d requests in 5 poll intervals, want 5", got)
		}
	})
}
