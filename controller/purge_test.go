package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// purgeFixture is a purge of a table whose one partition has the replicas "fast" and "slow".
type purgeFixture struct {
	*testNode
	t     *testing.T
	table uint32
	job   uint64
}

func withPurge(t *testing.T, name string, run func(purgeFixture)) {
	t.Run(name, func(t *testing.T) {
		testutil.VirtualTime(t, func(t *testing.T) {
			n := startSingleNode(t, func(c *Config) { c.Lease = time.Minute })
			register(t, n, serverInstance("fast", 1))
			register(t, n, serverInstance("slow", 2))
			replicated := strings.Replace(testTable, `"replication":"1"`, `"replication":"2"`, 1)
			if _, err := n.EnsureTable(t.Context(), []byte(testSchema), []byte(replicated)); err != nil {
				t.Fatal(err)
			}
			f := purgeFixture{testNode: n, t: t, table: n.State().TableByName("events").Id}
			propose(t, n, f.table, 0)
			if replicas := consuming(n, f.table, 0).Replicas; len(replicas) != 2 {
				t.Fatalf("the replicas are %v", replicas)
			}
			f.report("fast", 2, "CONSUMING") // this end of the stream precedes the purge
			job, err := n.jobs.Begin(t.Context(), &pb.Job{Kind: gc.KindPurge, TableId: f.table, Parameters: []byte(`{"where":"true"}`)})
			if err != nil {
				t.Fatal(err)
			}
			f.job = job.Number
			f.expectSeal("before any report", false)
			run(f)
		})
	})
}

// report sends a heartbeat. A replica in the state CONSUMING is at the end of the stream.
func (f purgeFixture) report(server string, rows uint64, state string) {
	f.t.Helper()
	consumer := &pb.ConsumerReport{
		TableId: f.table, Segment: consuming(f.testNode, f.table, 0).Name, Rows: rows, State: state, LastResponseMicros: time.Now().UnixMicro(),
	}
	if state == "CONSUMING" {
		consumer.ReadForPurge = f.job
	}
	r := &pb.HeartbeatRequest{InstanceId: server, AppliedIndex: f.State().Index, Consumers: []*pb.ConsumerReport{consumer}}
	if _, err := f.Heartbeat(f.t.Context(), r); err != nil {
		f.t.Fatal(err)
	}
}

func (f purgeFixture) expectSeal(when string, want bool) {
	f.t.Helper()
	time.Sleep(5 * time.Second)
	if got := len(consuming(f.testNode, f.table, 0).CommitJobs) > 0; got != want {
		f.t.Fatalf("%s, a seal is requested: %t", when, got)
	}
}

func (f purgeFixture) expectProgress(want string) {
	f.t.Helper()
	if got := string(f.State().JobByNumber(f.job).GetProgress()); !strings.Contains(got, want) {
		f.t.Errorf("the progress is %s, want %q", got, want)
	}
}

func (f purgeFixture) end(server string, at int, rows uint64) {
	f.t.Helper()
	r := &pb.EndSegmentRequest{InstanceId: server, Segment: consuming(f.testNode, f.table, 0).Name, EndOffset: offset(at), Rows: rows, Records: rows}
	if _, err := f.EndSegment(f.t.Context(), r); err != nil {
		f.t.Fatal(err)
	}
}

// A purge must follow the rows that queries have seen into later segments, unless the stream no longer has them.
func TestPurgeCoversRowsOfFasterReplica(t *testing.T) {
	cutShort := func(f purgeFixture) {
		f.report("slow", 3, "CATCHING_UP")
		f.report("fast", 10, "CONSUMING")
		f.expectSeal("at the end of the stream", true)
		f.end("slow", 3, 3)
		f.report("fast", 0, "CATCHING_UP") // it reads its other rows again
		f.expectSeal("while no replica has the served rows", false)
		f.expectProgress("has yet to consume")
	}
	withPurge(t, "read again", func(f purgeFixture) {
		cutShort(f)
		f.report("fast", 7, "CATCHING_UP")
		f.expectSeal("with the served rows in the next segment", true)
		f.end("fast", 10, 7)
		f.report("fast", 5, "CATCHING_UP")
		f.expectSeal("after the served rows", false)
	})
	withPurge(t, "expired", func(f purgeFixture) {
		cutShort(f)
		f.report("fast", 2, "CONSUMING")
		f.expectSeal("with the remaining rows in the next segment", true)
		f.end("fast", 10, 2)
		f.report("fast", 0, "CONSUMING")
		f.expectSeal("after the served rows", false)
	})
	// The fast replica has served 10 rows, and restarts before it has reported them.
	withPurge(t, "never reported", func(f purgeFixture) {
		f.report("fast", 2, "CATCHING_UP")
		f.report("slow", 3, "CATCHING_UP")
		time.Sleep(5 * time.Second)
		f.end("slow", 3, 3)
		f.report("slow", 7, "CONSUMING")
		f.expectSeal("with the served rows in the next segment", true)
	})
	withPurge(t, "no lag before the purge", func(f purgeFixture) {
		unaware := f
		unaware.job = 0
		unaware.report("fast", 2, "CONSUMING") // by its clock, the stream has responded since the purge began
		f.expectSeal("before a replica has asked for the end of the stream", false)
	})
	withPurge(t, "waiting child shard", func(f purgeFixture) {
		child := &pb.Partition{Id: 1, Name: "1", Parents: []uint32{0}, StartOffset: offset(0), StartOffsetText: "0"}
		if _, err := f.ProposePartitions(f.t.Context(), &pb.ProposePartitionsRequest{TableId: f.table, Partitions: []*pb.Partition{child}}); err != nil {
			f.t.Fatal(err)
		}
		f.report("fast", 10, "CONSUMING")
		f.expectSeal("at the end of the parent shard", false)
		f.report("slow", 10, "PAUSED")
		f.report("fast", 10, "PAUSED")
		f.expectSeal("once all replicas have paused", true)
	})
	withPurge(t, "paused", func(f purgeFixture) {
		f.report("slow", 0, "PAUSED")
		f.report("fast", 0, "RETRYING")
		f.expectSeal("while a replica has yet to read its rows again", false)
		f.expectProgress("pause the table")
		f.report("fast", 0, "PAUSED")
		f.expectSeal("once all replicas have paused", true)
	})
}
