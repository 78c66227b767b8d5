package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A lagging replica ends the segment before rows that the other replica has served. The purge must follow
// those rows into the next segment, unless the stream no longer has them.
func TestPurgeCoversRowsOfFasterReplica(t *testing.T) {
	t.Run("read again", func(t *testing.T) { testPurgeOfFasterReplica(t, false) })
	t.Run("expired", func(t *testing.T) { testPurgeOfFasterReplica(t, true) })
}

func testPurgeOfFasterReplica(t *testing.T, expired bool) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, func(c *Config) { c.Lease = time.Minute })
		register(t, n, serverInstance("fast", 1))
		register(t, n, serverInstance("slow", 2))
		replicated := strings.Replace(testTable, `"replication":"1"`, `"replication":"2"`, 1)
		if _, err := n.EnsureTable(t.Context(), []byte(testSchema), []byte(replicated)); err != nil {
			t.Fatal(err)
		}
		tab := n.State().TableByName("events")
		propose(t, n, tab.Id, 0)
		first := consuming(n, tab.Id, 0)
		if len(first.Replicas) != 2 {
			t.Fatalf("the replicas are %v", first.Replicas)
		}
		state := "CATCHING_UP"
		report := func(server string, rows uint64) {
			t.Helper()
			consumer := &pb.ConsumerReport{TableId: tab.Id, Segment: consuming(n, tab.Id, 0).Name, Rows: rows, State: state}
			r := &pb.HeartbeatRequest{InstanceId: server, AppliedIndex: n.State().Index, Consumers: []*pb.ConsumerReport{consumer}}
			if _, err := n.Heartbeat(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
		expectSeal := func(when string, want bool) {
			t.Helper()
			time.Sleep(5 * time.Second)
			if got := len(consuming(n, tab.Id, 0).CommitJobs) > 0; got != want {
				t.Fatalf("%s, a seal is requested: %t", when, got)
			}
		}
		end := func(server string, at int, rows uint64) {
			t.Helper()
			r := &pb.EndSegmentRequest{InstanceId: server, Segment: consuming(n, tab.Id, 0).Name, EndOffset: offset(at), Rows: rows, Records: rows}
			if _, err := n.EndSegment(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
		report("fast", 2)
		job, err := n.jobs.Begin(t.Context(), &pb.Job{Kind: gc.KindPurge, TableId: tab.Id, Parameters: []byte(`{"where":"true"}`)})
		if err != nil {
			t.Fatal(err)
		}
		report("slow", 3)
		expectSeal("before the fast replica has reported", false)
		report("fast", 10)
		expectSeal("after both reports", true)

		end("slow", 3, 3)
		report("fast", 0) // it reads its other rows again
		expectSeal("while no replica has the served rows", false)
		for j := range n.State().Jobs() {
			if j.Number == job.Number && !strings.Contains(string(j.Progress), "has yet to consume") {
				t.Errorf("the progress is %s", j.Progress)
			}
		}
		returned, later := uint64(7), uint64(5)
		if expired {
			state, returned, later = "CONSUMING", 2, 0
		}
		report("fast", returned)
		expectSeal("with the served rows in the next segment", true)

		end("fast", 10, returned)
		report("fast", later)
		expectSeal("after the served rows", false)
	})
}
