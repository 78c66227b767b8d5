package controller

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/httpapi/ingestapi"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// The status of an unresponsive server's partition is reported as unknown.
func TestUnresponsiveServerStatus(t *testing.T) {
	testutil.VirtualTime(t, testUnresponsiveServerStatus)
}

func testUnresponsiveServerStatus(t *testing.T) {
	var passed atomic.Int64 // offset of the test's clock
	n := startSingleNode(t, func(c *Config) {
		c.Now = func() time.Time { return time.Unix(1_700_000_000, 0).Add(time.Duration(passed.Load())) }
		c.ReassignGrace = time.Hour
	})
	const id = "Server_127.0.0.1_8098"
	tab := n.createTable(t)
	register(t, n, serverInstance(id, 8098))
	propose(t, n, tab.Id, 0)
	f := func(when, state, problem string) {
		t.Helper()
		var o rest.Overview
		n.get(t, "/v1/overview", &o)
		if o.Servers[0].State != state || !strings.Contains(o.Tables[0].Problem, problem) || (problem == "") != (o.Tables[0].Problem == "") {
			t.Errorf("%s the server is %s and the problem %q", when, o.Servers[0].State, o.Tables[0].Problem)
		}
		if h, _ := n.Health(); (h["instance "+id] != "") != (state == "SILENT") {
			t.Errorf("%s health says %v", when, h)
		}
		var c struct{ Partitions []ingestapi.ConsumerInfoV1 }
		n.get(t, "/v1/tables/events/consuming", &c)
		if p := c.Partitions[0]; p.State != "UNKNOWN" || p.Server != id || p.LagRecords != -1 ||
			!strings.Contains(p.Error, strings.TrimPrefix(problem, id+" ")) {
			t.Errorf("%s the partition is %+v", when, p)
		}
	}
	f("at first", "ALIVE", "")
	passed.Add(int64(40 * time.Second))
	f("after 40 s", "SILENT", id+" has sent no heartbeat for 40s")
	n.liveness.Leases.Reset()
	f("under a new leader", "UNKNOWN", "")
	if o := n.liveness.Observe(context.Background())[id]; o.Alive {
		t.Errorf("%+v", o)
	}
}

// A server that cannot write gets no new segments. If the fault lasts, its segments move away.
func TestUnwritableServerIsDrained(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		tab := n.createTable(t)
		const sick, healthy = "Server_1", "Server_2"
		register(t, n, serverInstance(sick, 1))
		propose(t, n, tab.Id, 0)
		register(t, n, serverInstance(healthy, 2))
		propose(t, n, tab.Id, 1)
		reportFault := func(seconds int) {
			for range seconds {
				r := &pb.HeartbeatRequest{InstanceId: sick, Health: map[string]string{clusterstate.HealthDisk: "stalled"}}
				if _, err := n.Heartbeat(t.Context(), r); err != nil {
					t.Fatal(err)
				}
				beat(t, n, healthy)
				time.Sleep(time.Second)
			}
		}
		if got := n.reporter.UnderReplicated(t.Context()); got != 0 {
			t.Errorf("%d segments are under-replicated before the fault", got)
		}

		reportFault(5)
		propose(t, n, tab.Id, 2, 3)
		for partition, want := range []string{sick, healthy, healthy, healthy} {
			if got := consuming(n, tab.Id, uint32(partition)).Replicas; !slices.Equal(got, []string{want}) {
				t.Errorf("partition %d is on %v, want %s", partition, got, want)
			}
		}
		state, short := n.liveness.Observe(t.Context())[sick].State, n.reporter.UnderReplicated(t.Context())
		if state != clusterstate.InstanceUnwritable || short != 1 {
			t.Errorf("the server is %s, and %d segments are under-replicated", state, short)
		}

		reportFault(90)
		if seg := consuming(n, tab.Id, 0); !slices.Contains(seg.Replicas, healthy) || !slices.Equal(seg.Leaving, []string{sick}) {
			t.Errorf("replicas %v, leaving %v", seg.Replicas, seg.Leaving)
		}
	})
}
