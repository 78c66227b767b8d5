package controller

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// fakeServers simulates servers that load their assigned replicas on each call to work.
type fakeServers struct {
	t   *testing.T
	n   *testNode
	ids []string
}

func (s *fakeServers) join(ids ...string) {
	s.t.Helper()
	for i, id := range ids {
		register(s.t, s.n, serverInstance(id, uint32(8100+len(s.ids)+i)))
	}
	s.ids = append(s.ids, ids...)
}

func (s *fakeServers) work() {
	s.t.Helper()
	for _, id := range s.ids {
		serve := &pb.ServeSegments{InstanceId: id}
		for seg := range s.n.State().Segments() {
			serve.On = append(serve.On, seg.Name)
		}
		if _, err := s.n.cluster.Propose(s.t.Context(), &pb.Command{Body: &pb.Command_ServeSegments{ServeSegments: serve}}); err != nil {
			s.t.Fatal(err)
		}
		beat(s.t, s.n, id)
	}
}

// segmentCount returns the number of consuming and sealed segments assigned to a server.
func (s *fakeServers) segmentCount(id string) int {
	h := s.n.State().Held(0, id)
	return h.Consuming + h.Sealed
}

// until runs the fake servers until a condition holds.
func (s *fakeServers) until(what string, ok func() bool) {
	s.t.Helper()
	eventually(s.t, what, func() bool {
		s.work()
		return ok()
	})
}

// awaitJob reads a job ID from an HTTP response body and waits for the job to succeed.
func (s *fakeServers) awaitJob(answer string) {
	s.t.Helper()
	var res struct{ JobID, ID string }
	if err := json.Unmarshal([]byte(answer), &res); err != nil || res.JobID+res.ID == "" {
		s.t.Fatalf("no job in %s", answer)
	}
	id := res.ID + res.JobID
	if res.JobID != "" && res.ID != "" {
		id = res.JobID
	}
	s.until("the end of "+id, func() bool { return !state.JobOpen(s.n.State().Job(id)) })
	if j := s.n.State().Job(id); j.Status != pb.JobStatus_JOB_DONE {
		s.t.Errorf("%s: %s %s", id, j.Status, j.Error)
	}
}

// must sends a request, checks its status and returns the body.
func (s *fakeServers) must(method, path string, status int, want ...string) string {
	s.t.Helper()
	got, body := s.n.call(s.t, method, path, "")
	if got != status {
		s.t.Errorf("%s %s: %d, want %d: %s", method, path, got, status, body)
	}
	for _, w := range want {
		if !strings.Contains(body, w) {
			s.t.Errorf("%s %s: %s does not contain %q", method, path, body, w)
		}
	}
	return body
}

// TestAutoscalingCalls replays the calls of Pinot's autoscaling scripts.
func TestAutoscalingCalls(t *testing.T) { testutil.VirtualTime(t, testAutoscalingCalls) }

func testAutoscalingCalls(t *testing.T) {
	n := startSingleNode(t, nil)
	s := &fakeServers{t: t, n: n}
	if status, body := n.call(t, "POST", "/cluster/configs", `{"alluvium.rebalance":"off"}`); status != 200 {
		t.Fatal(body)
	}
	s.join("Server_10.0.0.1_8098")
	tab := n.createTable(t)
	propose(t, n, tab.Id, 0, 1, 2, 3)
	const old, fresh = "Server_10.0.0.1_8098", "Server_10.0.0.2_8098"
	const rebalance = "/tables/events/rebalance/?type=realtime&dryRun=%v&reassignInstances=true&includeConsuming=true&bootstrap=false&downtime=true" +
		"&minAvailableReplicas=1&bestEfforts=true&externalViewCheckIntervalInMs=1000&externalViewStabilizationTimeoutInMs=3600000&updateTargetTier=false"

	s.join(fresh)
	s.must("GET", "/v1/tables/events/rebalance", 200, `"segmentsBefore":4,"segmentsAfter":2`)
	s.must("POST", fmt.Sprintf(rebalance, true), 200, `"status":"DONE"`, `"totalSegmentsToBeMoved":2`,
		"downtime=true has no effect", "bestEfforts=true has no effect")
	if s.segmentCount(fresh) != 0 {
		t.Error("a dry run moves segments")
	}
	s.awaitJob(s.must("POST", fmt.Sprintf(rebalance, false), 200, `"status":"IN_PROGRESS"`))
	if s.segmentCount(fresh) != 2 || s.segmentCount(old) != 2 {
		t.Errorf("after the rebalance %d and %d", s.segmentCount(old), s.segmentCount(fresh))
	}

	s.must("DELETE", "/instances/"+old, 409, "holds 2 segments that would lose a replica")
	s.must("PUT", "/instances/"+old+"/updateTags?tags=x_BROKER", 400, "cannot assign broker tag")
	s.must("PUT", "/instances/"+old+"/updateTags?tags=&updateBrokerResource=false", 200)
	job := s.must("POST", fmt.Sprintf(rebalance, false), 200)
	s.awaitJob(job)
	if body := s.must("GET", "/segments/events/servers", 200, fresh); strings.Contains(body, old) {
		t.Errorf("the old server still has segments: %s", body)
	}
	s.must("DELETE", "/instances/"+old, 200, "removed when it stops")
	var res struct{ JobID string }
	json.Unmarshal([]byte(job), &res)
	s.must("GET", "/rebalanceStatus/"+res.JobID, 200, `"status":"DONE"`)
	s.must("GET", "/table/events/jobs", 200, "TABLE_REBALANCE")
}

func TestDrain(t *testing.T) { testutil.VirtualTime(t, testDrain) }

func testDrain(t *testing.T) {
	n := startSingleNode(t, nil)
	s := &fakeServers{t: t, n: n}
	s.join("Server_a_1")
	tab := n.createTable(t)
	propose(t, n, tab.Id, 0, 1, 2)
	s.must("POST", "/v1/instances/Server_a_1/drain", 409, `3 segments of table \"events_REALTIME\" cannot be moved: no other server`)
	s.join("Server_b_1")
	s.awaitJob(s.must("POST", "/v1/instances/Server_a_1/drain", 200, `"kind":"drain"`))
	if s.segmentCount("Server_a_1") != 0 || s.segmentCount("Server_b_1") != 3 {
		t.Errorf("after the drain %d and %d", s.segmentCount("Server_a_1"), s.segmentCount("Server_b_1"))
	}
	s.must("DELETE", "/v1/instances/Server_a_1/drain", 200, "is accepting segments again")
}

// A new server triggers an automatic rebalance.
func TestAutomaticRebalance(t *testing.T) { testutil.VirtualTime(t, testAutomaticRebalance) }

func testAutomaticRebalance(t *testing.T) {
	n := startSingleNode(t, nil)
	s := &fakeServers{t: t, n: n}
	if status, body := n.call(t, "POST", "/cluster/configs", `{"alluvium.rebalance.delay":"0s"}`); status != 200 {
		t.Fatal(body)
	}
	s.join("Server_a_1")
	tab := n.createTable(t)
	propose(t, n, tab.Id, 0, 1, 2, 3)
	s.join("Server_b_1")
	s.until("two segments on the new server", func() bool { return s.segmentCount("Server_b_1") == 2 && s.segmentCount("Server_a_1") == 2 })
}

func TestTenants(t *testing.T) { testutil.VirtualTime(t, testTenants) }

func testTenants(t *testing.T) {
	n := startSingleNode(t, nil)
	s := &fakeServers{t: t, n: n}
	s.join("Server_a_1", "Server_b_1", "Server_c_1")
	f := func(method, path, body string, status int, want ...string) {
		t.Helper()
		got, answer := n.call(t, method, path, body)
		if got != status {
			t.Errorf("%s %s: %d, want %d: %s", method, path, got, status, answer)
		}
		for _, w := range want {
			if !strings.Contains(answer, w) {
				t.Errorf("%s %s: %s does not contain %q", method, path, answer, w)
			}
		}
	}
	f("POST", "/tenants", `{"tenantRole":"SERVER","tenantName":"x","numberOfInstances":2}`, 409, "only 0 are available")
	f("PUT", "/instances/Server_b_1/updateTags?tags=", "", 200)
	f("PUT", "/instances/Server_c_1/updateTags?tags=", "", 200)
	f("POST", "/tenants", `{"tenantRole":"SERVER","tenantName":"x","numberOfInstances":2}`, 200, "2 more instances")
	f("GET", "/tenants/x", "", 200, `"ServerInstances":["Server_b_1","Server_c_1"]`)
	f("GET", "/tenants/y", "", 404, `tenant \"y\" does not exist`)
	f("POST", "/schemas", testSchema, 200)
	on := func(tenant, replication string) string {
		return strings.Replace(strings.Replace(testTable, `"tableType"`, `"tenants":{"server":"`+tenant+`"},"tableType"`, 1),
			`"replication":"1"`, `"replication":"`+replication+`"`, 1)
	}
	f("POST", "/tables", on("y", "1"), 422, "no server has tag y_REALTIME")
	f("POST", "/tables", on("x", "3"), 422, "replication factor 3 exceeds the number of servers with tag x_REALTIME (2)")
	f("POST", "/v1/instances/Server_b_1/drain", "", 200)
	f("POST", "/tables", on("x", "2"), 507, "lost or draining")
	f("DELETE", "/v1/instances/Server_b_1/drain", "", 200)
	f("POST", "/tables", on("x", "2"), 200)
	tab := n.State().TableByName("events")
	propose(t, n, tab.Id, 0, 1)
	if s.segmentCount("Server_a_1") != 0 || s.segmentCount("Server_b_1") != 2 {
		t.Error("the table is on another tenant's server")
	}
	f("POST", "/instances/updateTags/validate", `[{"instanceName":"Server_b_1","newTags":["DefaultTenant"]}]`, 200, `"isSafe":false`,
		"replication factor 2 exceeds the number of servers with tag x_REALTIME (1)")
	f("GET", "/tenants/x/tables", "", 200, "events_REALTIME")
	f("DELETE", "/tenants/x?type=server", "", 409, "has 1 table,")
	f("GET", "/tables/events/instancePartitions", "", 200, `"0_0":["Server_b_1","Server_c_1"]`)
	f("GET", "/segments/events/tiers", "", 200, "x_REALTIME")
	f("GET", "/tables/events/instances", "", 200, `"instances":["Server_b_1","Server_c_1"]`)

	f("PUT", "/tables/events", on("DefaultTenant", "1"), 200) // move the live table to another tenant
	status, answer := n.call(t, "POST", "/tables/events/rebalance", "")
	if status != 200 {
		t.Fatal(answer)
	}
	s.awaitJob(answer)
	if s.segmentCount("Server_a_1") != 2 || s.segmentCount("Server_b_1")+s.segmentCount("Server_c_1") != 0 {
		t.Error("the table does not follow its tenant")
	}
	status, answer = n.call(t, "POST", "/tenants/DefaultTenant/rebalance", "")
	if status != 200 {
		t.Fatal(answer)
	}
	s.awaitJob(answer)
	f("DELETE", "/tenants/x?type=server", "", 200)
}

// Concurrent drain requests all succeed and share one job.
func TestConcurrentDrainRequests(t *testing.T) { testutil.VirtualTime(t, testConcurrentDrainRequests) }

func testConcurrentDrainRequests(t *testing.T) {
	n := startSingleNode(t, nil)
	register(t, n, serverInstance("Server_a_1", 1))
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if status, body := n.call(t, "POST", "/v1/instances/Server_a_1/drain", ""); status != 200 {
				t.Errorf("%d %s", status, body)
			}
		})
	}
	all.Wait()
}

// If the drain job cannot start, the server must not be marked as draining.
func TestDrainIsMarkedWithItsJob(t *testing.T) { testutil.VirtualTime(t, testDrainIsMarkedWithItsJob) }

func testDrainIsMarkedWithItsJob(t *testing.T) {
	n := startSingleNode(t, nil)
	register(t, n, serverInstance("Server_a_1", 1))
	other, err := n.jobs.Begin(t.Context(), &pb.Job{Kind: "repair", Subject: "Server_a_1", Locks: []string{"drain/Server_a_1"}})
	if err != nil {
		t.Fatal(err)
	}
	if status, body := n.call(t, "POST", "/v1/instances/Server_a_1/drain", ""); status != 409 || !strings.Contains(body, other.Id) {
		t.Errorf("%d %s", status, body)
	}
	if n.State().Instance("Server_a_1").Draining {
		t.Error("the server is marked as draining without a drain job")
	}
	if status, body := n.call(t, "DELETE", "/tenants/rebalance/"+other.Id, ""); status != 404 || !state.JobOpen(n.State().Job(other.Id)) {
		t.Errorf("cancelling a job of another kind as the rebalance of a tenant: %d %s", status, body)
	}
}
