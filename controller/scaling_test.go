package controller

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/scale"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestScaleAdvice checks the autoscaling recommendation for a small cluster with busy servers.
func TestScaleAdvice(t *testing.T) { testutil.VirtualTime(t, testScaleAdvice) }

func testScaleAdvice(t *testing.T) {
	n := startSingleNode(t, nil)
	n.createTable(t)
	for _, id := range []string{"Server_a_1", "Server_b_1"} {
		register(t, n, serverInstance(id, 1))
		if _, err := n.Heartbeat(context.Background(), &pb.HeartbeatRequest{
			InstanceId: id,
			Usage:      &pb.Usage{Cpu: 0.9, DiskUsed: 1, DiskTotal: 100},
		}); err != nil {
			t.Fatal(err)
		}
	}
	status, body := n.call(t, "POST", "/cluster/configs", `{"alluvium.scale.policy.broker":"min=3"}`)
	if status != 200 {
		t.Fatalf("setting a policy: %d %s", status, body)
	}
	if status, body = n.call(t, "POST", "/cluster/configs", `{"alluvium.scale.policy.broker":"min=x"}`); status != 400 {
		t.Fatalf("a bad policy: %d %s", status, body)
	}
	n.advisor.Recommend(n.State(), n.liveness.Leases.All())
	var got placement.ScaleAdvice
	n.get(t, "/v1/scale", &got)
	want := map[string][2]int{scale.Server: {2, 3}, scale.Broker: {0, 3}}
	for _, a := range got.Groups {
		if w := want[a.Role]; a.Current != w[0] || a.Desired != w[1] || len(a.Reasons) == 0 {
			t.Errorf("%s: %d of %d, want %v: %v", a.Role, a.Current, a.Desired, w, a.Reasons)
		}
		delete(want, a.Role)
	}
	if len(want) > 0 {
		t.Errorf("no advice for %v", want)
	}
	n.get(t, "/v1/scale?role=server&tenant=DefaultTenant", &got)
	if len(got.Groups) != 1 || got.Groups[0].Role != scale.Server {
		t.Errorf("advice for servers: %v", got.Groups)
	}
	if status, body = n.call(t, "GET", "/v1/scale?tenant=none", ""); status != 404 {
		t.Errorf("an unknown tenant: %d %s", status, body)
	}
}

// adviceForServers sends a heartbeat with the given CPU utilization for each server, and returns the new recommendation.
func adviceForServers(t *testing.T, n *testNode, cpu float64, ids ...string) scale.Advice {
	t.Helper()
	for _, id := range ids {
		if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: id, Usage: &pb.Usage{Cpu: cpu, DiskTotal: 100}}); err != nil {
			t.Fatal(err)
		}
	}
	n.advisor.Recommend(n.State(), n.liveness.Leases.All())
	var got placement.ScaleAdvice
	n.get(t, "/v1/scale?role=server", &got)
	return got.Groups[0]
}

// The last heartbeat of a server that died in a backlog must not keep adding servers.
func TestScaleAdviceIgnoresLagOfDeadServer(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		lagging := &pb.ConsumerReport{TableId: n.createTable(t).Id, State: "CATCHING_UP", LagMillis: time.Hour.Milliseconds()}
		register(t, n, serverInstance("alive", 1))
		register(t, n, serverInstance("dead", 2))
		if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "dead", Consumers: []*pb.ConsumerReport{lagging, lagging}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * DefaultLease)
		for _, r := range adviceForServers(t, n, 0.5, "alive").Reasons {
			if r.Signal == "lag" {
				t.Errorf("the reasons include %+v", r)
			}
		}
	})
}

// A scale-in must leave enough servers for a table that follows the cluster's replication setting.
func TestScaleAdviceKeepsDefaultReplication(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		if _, err := n.EnsureTable(t.Context(), []byte(testSchema), []byte(strings.Replace(testTable, `,"replication":"1"`, "", 1))); err != nil {
			t.Fatal(err)
		}
		if status, body := n.call(t, "POST", "/cluster/configs", `{"alluvium.scale.policy.server":"hold=0s"}`); status != 200 {
			t.Fatalf("setting a policy: %d %s", status, body)
		}
		var ids []string
		for i, id := range []string{"a", "b", "c"} {
			register(t, n, serverInstance(id, uint32(1+i)))
			ids = append(ids, id)
			if a, want := adviceForServers(t, n, 0.01, ids...), min(len(ids), 2); a.Desired != want {
				t.Errorf("with %d idle servers: recommended %d, want %d: %+v", len(ids), a.Desired, want, a.Reasons)
			}
		}
	})
}
