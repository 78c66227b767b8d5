package broker

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// leaseCluster stands in for the controllers and servers of a cluster with two brokers.
type leaseCluster struct {
	api.Controller
	scatter.Servers
	cut     atomic.Bool // the controllers hold back their responses to this broker
	servers map[string]*witness
}

// witness is a server that reports whether it has a leader.
type witness struct {
	scatter.Server
	report atomic.Pointer[pb.ProgressResponse] // nil if the server is unreachable
}

func (w *witness) Progress(context.Context) (*pb.ProgressResponse, error) {
	if report := w.report.Load(); report != nil {
		return report, nil
	}
	return nil, api.ErrUnavailable
}

func (c *leaseCluster) Server(_ *clusterview.State, id string) (scatter.Server, error) {
	return c.servers[id], nil
}

func (c *leaseCluster) Watch(ctx context.Context, _ *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	changes := []*pb.Change{{Entity: &pb.Change_Instance{Instance: &pb.Instance{Id: "Broker_2", Role: pb.Role_ROLE_BROKER}}}}
	for id := range c.servers {
		changes = append(changes, &pb.Change{Entity: &pb.Change_Instance{Instance: &pb.Instance{Id: id, Role: pb.Role_ROLE_SERVER}}})
	}
	f(&pb.WatchEvent{Index: 5, ClusterId: "c", Snapshot: true, SnapshotEnd: true, Changes: changes})
	<-ctx.Done()
	return ctx.Err()
}

func (c *leaseCluster) LatestIndex(ctx context.Context) (uint64, error) {
	for c.cut.Load() {
		if err := retry.Wait(ctx, 10*time.Millisecond); err != nil {
			return 0, err
		}
	}
	return 5, nil
}

func startLeaseCluster(t *testing.T) (*leaseCluster, *Broker) {
	c := &leaseCluster{servers: map[string]*witness{"a": {}, "b": {}, "c": {}}}
	b := New(Config{Instance: &pb.Instance{Id: "Broker_1"}, Controller: c, Servers: c, Logger: slog.New(slog.DiscardHandler)})
	safego.Daemon(&b.wg, func() { b.view.Run(b.ctx, c) })
	safego.Daemon(&b.wg, func() { b.scatter.MonitorProgress(b.ctx) })
	safego.Daemon(&b.wg, b.runLeaseLoop)
	t.Cleanup(func() {
		b.cancel()
		b.wg.Wait()
		b.scatter.Close()
	})
	time.Sleep(time.Minute)
	return c, b
}

// A read that cannot confirm its state says so. One slow response affects no other read, and during an
// outage reads do not wait. Writes never use a stale state.
func TestUnreachableControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := startLeaseCluster(t)
		f := func(mode stmt.CatchUpMode, wantStale bool, wantWait time.Duration) {
			t.Helper()
			start := time.Now()
			if staleness, err := b.catchUp(t.Context(), mode); err != nil || staleness > 0 != wantStale || time.Since(start) != wantWait {
				t.Errorf("got the staleness %v and the error %v after %v", staleness, err, time.Since(start))
			}
		}
		c.cut.Store(true)
		f(stmt.CatchUpWrites, true, catchUpTimeout)
		f(stmt.CatchUpNone, false, 0)
		c.cut.Store(false)
		f(stmt.CatchUpWrites, false, 0)

		c.cut.Store(true)
		if _, err := b.catchUp(t.Context(), stmt.CatchUpBeforeWrite); sqlerr.Code(err) != sqlerr.CannotConnectNow {
			t.Errorf("a write: got %v, want SQLSTATE %s", err, sqlerr.CannotConnectNow)
		}
		f(stmt.CatchUpWrites, true, 0)
		f(stmt.CatchUpNone, true, 0)
		c.cut.Store(false)
		time.Sleep(200 * time.Millisecond)
		f(stmt.CatchUpWrites, false, 0)
	})
}

func TestLease(t *testing.T) {
	leader, none := &pb.ProgressResponse{HasLeader: true}, &pb.ProgressResponse{AppliedIndex: 6}
	f := func(name string, wantReady bool, reports ...*pb.ProgressResponse) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, b := startLeaseCluster(t)
				check := func(after time.Duration, want bool) {
					t.Helper()
					time.Sleep(after)
					health, ready := b.Health()
					err, res := b.engine.CheckLease(), httptest.NewRecorder()
					b.syncedOnly(http.NotFoundHandler()).ServeHTTP(res, httptest.NewRequest("GET", "/", nil))
					if ready != want || (err == nil) != want || (res.Code != http.StatusServiceUnavailable) != want {
						t.Errorf("ready is %v, want %v: health %v, statements %v, HTTP status %d", ready, want, health, err, res.Code)
					}
				}
				for i, report := range reports {
					c.servers["abc"[i:i+1]].report.Store(report)
				}
				c.cut.Store(true)
				check(leaseDuration/2, true)
				check(leaseDuration/2+time.Second, wantReady)
				// The loss of the leader does not revive a broker that has missed changes.
				for _, s := range c.servers {
					s.report.Store(none)
				}
				check(3*leaseDuration, wantReady)
				c.cut.Store(false)
				check(time.Second, true)
			})
		})
	}
	f("cut off from the controllers", false, leader, leader, leader)
	f("cut off from everything", false)
	f("cut off with one server", false, none)
	f("one server has a leader", false, none, none, leader)
	f("no leader", true, none, none, none)
	f("no leader and a server down", true, none, none)
}
