package clusterview

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// idleController stays at one log index. If it is isolated, calls to the leader hang.
type idleController struct {
	pb.UnimplementedControllerServer
	index           uint64
	isolated        bool
	down            atomic.Bool // watches fail
	probes, watches atomic.Int32
}

func (c *idleController) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	c.probes.Add(1)
	if c.isolated {
		<-ctx.Done()
	}
	return &pb.StatusResponse{Index: c.index}, ctx.Err()
}

func (c *idleController) Watch(_ *pb.WatchRequest, stream pb.Controller_WatchServer) error {
	c.watches.Add(1)
	if c.down.Load() {
		return api.ToStatus(api.ErrUnavailable)
	}
	err := stream.Send(snapshot(c.index, "c1", true))
	for err == nil && retry.Sleep(stream.Context(), 1250*time.Millisecond) {
		err = stream.Send(step(c.index))
	}
	return err
}

// probedView returns a view with a lag probe that watches the first of the controllers.
func probedView(t *testing.T, controllers ...*idleController) *View {
	var addrs []string
	for _, c := range controllers {
		l, server := memnet.Listen(), grpc.NewServer()
		pb.RegisterControllerServer(server, c)
		go server.Serve(l)
		t.Cleanup(server.Stop)
		addrs = append(addrs, l.Addr().String())
	}
	client, err := api.Dial(addrs, "", grpc.WithContextDialer(memnet.Dial))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	v := New("Server_h_1", quiet())
	go v.Run(t.Context(), client)
	go v.RunLagProbe(t.Context(), client)
	// Time the failover so that it just misses a keepalive of the watch.
	time.Sleep(300 * time.Millisecond)
	return v
}

func TestLagProbeLeavesIsolatedController(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		v := probedView(t, &idleController{index: 5, isolated: true}, &idleController{index: 9})
		v.NoteCommitted(9)
		// The view must catch up within the three seconds that a query waits for a lagging server.
		time.Sleep(2900 * time.Millisecond)
		if got := v.State().Index; got != 9 {
			t.Errorf("the view is at index %d, want 9", got)
		}
	})
}

func TestLagProbeEndsBackoff(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := &idleController{index: 9}
		c.down.Store(true)
		v := probedView(t, c)
		time.Sleep(time.Minute)
		for failed := c.watches.Load(); c.watches.Load() == failed; {
			time.Sleep(10 * time.Millisecond)
		}
		c.down.Store(false) // at the start of the longest backoff
		v.NoteCommitted(9)
		time.Sleep(2 * lagProbePeriod)
		if got := v.State().Index; got != 9 {
			t.Errorf("the view is at index %d, want 9", got)
		}
	})
}

func TestLagProbeKeepsWatchWithoutLeader(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		a, b := &idleController{index: 5, isolated: true}, &idleController{index: 5, isolated: true}
		probedView(t, a, b).NoteCommitted(9)
		time.Sleep(10 * time.Second)
		if got := a.watches.Load() + b.watches.Load(); got != 1 {
			t.Errorf("%d watches were started, want 1", got)
		}
	})
}

func TestLagProbeStopsAtLatestIndex(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := &idleController{index: 5}
		v := probedView(t, c)
		for want, index := range []uint64{5, 1000} {
			v.NoteCommitted(index)
			time.Sleep(10 * time.Second)
			if got := int(c.probes.Load()); got != want {
				t.Errorf("%d probes after index %d, want %d", got, index, want)
			}
		}
	})
}
