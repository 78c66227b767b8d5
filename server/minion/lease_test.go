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
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/disk/disktest"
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

// renewalCounter counts the reports on subtasks, each of which renews a lease.
type renewalCounter struct {
	Controller
	renewals atomic.Int64
}

func (c *renewalCounter) ReportSubtask(context.Context, *pb.ReportSubtaskRequest) (*pb.ReportSubtaskResponse, error) {
	c.renewals.Add(1)
	return &pb.ReportSubtaskResponse{}, nil
}

// A read has no deadline, so only the expiry of the lease moves the subtask to another minion.
func TestLeaseIsNotRenewedWhileTheDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const kind, lease = "StuckInRead", 30 * time.Second
		executors[kind] = func(context.Context, *Work) error { <-t.Context().Done(); return nil }
		defer delete(executors, kind)
		var hang disktest.Hang
		log, controller := slog.New(slog.DiscardHandler), &renewalCounter{}
		monitor := disk.StartMonitor(disk.Config{Dir: t.TempDir(), Fault: hang.Fault, Log: log})
		t.Cleanup(monitor.Close)
		m, err := New(Config{
			Instance: &pb.Instance{Id: "minion"}, Controller: controller, DeepStore: struct{ objstore.Store }{}, Dir: t.TempDir(),
			Disk: monitor, Logger: log, Registerer: prometheus.NewRegistry(),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close() })
		m.begin(&pb.SubtaskAttempt{Load: 1, Kind: kind, LeaseMillis: lease.Milliseconds()})
		renews := func(d time.Duration) bool {
			before := controller.renewals.Load()
			time.Sleep(d)
			return controller.renewals.Load() > before
		}

		time.Sleep(time.Second)
		hang.Begin(t.Context(), false)
		time.Sleep(disk.WriteDeadline / 2)
		if !renews(disk.WriteDeadline/2 + 2*time.Second) {
			t.Error("the lease is not renewed during a short stall")
		}
		if renews(2 * lease) {
			t.Error("the lease is still renewed although the disk hangs")
		}
	})
}
