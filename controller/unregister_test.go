package controller

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// startWithForgetAfter starts a controller that unregisters instances which have been unresponsive
// for the given time. pass advances its clock.
func startWithForgetAfter(t *testing.T, after time.Duration) (n *testNode, pass func(time.Duration)) {
	var passed atomic.Int64
	n = startSingleNode(t, func(c *Config) {
		c.Now = func() time.Time { return time.Unix(1_700_000_000, 0).Add(time.Duration(passed.Load())) }
		c.ReassignGrace, c.ForgetAfter = 24*time.Hour, after
	})
	return n, func(d time.Duration) { passed.Add(int64(d)) }
}

func TestUnresponsiveInstancesAreRemoved(t *testing.T) {
	testutil.VirtualTime(t, testUnresponsiveInstancesAreRemoved)
}

func testUnresponsiveInstancesAreRemoved(t *testing.T) {
	for _, after := range []time.Duration{0, 5 * time.Minute} {
		n, pass := startWithForgetAfter(t, after)
		register(t, n, serverInstance("holds", 1))
		propose(t, n, n.createTable(t).Id, 0)
		for i, id := range []string{"gone", "tagged", "heard"} {
			register(t, n, serverInstance(id, uint32(2+i)))
		}
		if code, body := n.call(t, "PUT", "/instances/tagged/updateTags?tags=other_REALTIME", ""); code != http.StatusOK {
			t.Fatal(body)
		}
		f := func(d time.Duration, gone bool) {
			t.Helper()
			pass(d)
			beat(t, n, "heard")
			if err := n.liveness.RemoveUnresponsive(t.Context()); err != nil {
				t.Fatal(err)
			}
			for id, want := range map[string]bool{"holds": true, "tagged": true, "heard": true, n.Controller.cfg.ID: true, "gone": !gone} {
				if known := n.State().Instance(id) != nil; known != want {
					t.Errorf("ForgetAfter %s: %s registered = %v", after, id, known)
				}
			}
		}
		f(4*time.Minute, false)
		f(2*time.Minute, after > 0)
	}
}

// TestDroppedInstanceRegistersAgain simulates a StatefulSet that scales down and up again within one lease
// period, so that a new process starts under the ID of a dropped instance.
func TestDroppedInstanceRegistersAgain(t *testing.T) { testutil.VirtualTime(t, testDroppedComesBack) }

func testDroppedComesBack(t *testing.T) {
	n, _ := startWithForgetAfter(t, 0)
	f := func(process string, forgotten bool) {
		t.Helper()
		if _, err := n.Register(t.Context(), &pb.RegisterRequest{Instance: serverInstance("s", 1)}); err != nil {
			t.Fatal(err)
		}
		res, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "s", Incarnation: process})
		if err != nil || res.UnknownInstance != forgotten {
			t.Fatalf("the %s process got %v, %v", process, res, err)
		}
	}
	call := func(method, path string) {
		t.Helper()
		if code, body := n.call(t, method, path, ""); code >= 300 {
			t.Fatal(body)
		}
	}
	f("first", false)
	call("POST", "/v1/instances/s/drain")
	f("second", false) // the server is still draining after a restart
	call("DELETE", "/instances/s")
	f("second", false) // the dropped process registers once more while it shuts down
	f("third", true)
	f("third", false)
	if in := n.State().Instance("s"); in.Draining || in.Removed {
		t.Errorf("the third process is %v", in)
	}
}

// Autoscaling gives each instance a new ID, and every status request of a follower carries all heartbeats.
func TestHeartbeatsOfUnregisteredInstancesAreDropped(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("gone", 1))
		register(t, n, serverInstance("silent", 2))
		time.Sleep(2 * DefaultLease)
		if code, body := n.call(t, "DELETE", "/instances/gone", ""); code != http.StatusOK {
			t.Fatal(body)
		}
		time.Sleep(2 * retentionPeriod)
		if seen := n.liveness.Leases.All(); seen["gone"].Heartbeat != nil || seen["silent"].Heartbeat == nil {
			t.Errorf("the leader has the heartbeats %v", seen)
		}
	})
}

// A new leader has no earlier heartbeat with which to compare that of a dropped instance.
func TestDroppedInstanceRestartsDuringALeaderChange(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n, _ := startWithForgetAfter(t, 0)
		register(t, n, serverInstance("s", 1))
		n.call(t, "POST", "/v1/instances/s/drain", "")
		if code, body := n.call(t, "DELETE", "/instances/s", ""); code != http.StatusOK {
			t.Fatal(body)
		}
		f := func(process string, number uint64, forgotten bool) {
			t.Helper()
			n.liveness.Leases.Reset()
			res, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "s", Incarnation: process, Number: number})
			if err != nil || res.UnknownInstance != forgotten {
				t.Fatalf("the %s process got %v, %v", process, res, err)
			}
		}
		f("dropped", 100, false)
		f("new", 1, true)
	})
}
