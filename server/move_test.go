package server

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// second starts a second server in the same cluster. It also starts the controller's gRPC service,
// so that tests can send commands.
func (c *cluster) second() *cluster {
	c.t.Helper()
	c.serveController()
	b := *c
	b.id, b.data = "Server_test_2", filepath.Join(c.dir, "server2")
	b.start()
	eventually(c.t, "the second server is known", func() bool { return c.srv.View().State().Instances[b.id] != nil })
	return &b
}

// serveController lets tests send commands to the controller.
func (c *cluster) serveController() {
	g := grpc.NewServer()
	c.ctl.RegisterGRPC(g)
	done := make(chan struct{})
	go func() { defer close(done); g.Serve(c.grpc) }()
	c.t.Cleanup(func() { g.Stop(); <-done })
}

// move assigns the matching segments to one instance.
func (c *cluster) move(to string, which func(*pb.Segment) bool) {
	c.t.Helper()
	c.moveShown(to, 0, which)
}

// moveShown is like move, but also records how many rows of the segments queries have seen.
func (c *cluster) moveShown(to string, shown uint64, which func(*pb.Segment) bool) {
	c.t.Helper()
	c.place([]string{to}, shown, which)
}

// place assigns the matching segments to replicas.
func (c *cluster) place(replicas []string, shown uint64, which func(*pb.Segment) bool) {
	c.t.Helper()
	cmd := &pb.AssignSegments{}
	for _, tab := range c.srv.View().State().Tables {
		for _, seg := range tab.Segments {
			if which(seg) {
				cmd.Assignments = append(cmd.Assignments, &pb.Assignment{Segment: seg.Name, Replicas: replicas, Expected: seg.Replicas, ReadWatermark: shown})
			}
		}
	}
	raw, err := proto.Marshal(&pb.Command{
		Version: cmdversion.Newest, Proposer: "test", TimeMicros: time.Now().UnixMicro(),
		Body: &pb.Command_AssignSegments{AssignSegments: cmd},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	conn, err := dialGRPC(c.grpc)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	res, err := pb.NewControllerClient(conn).Apply(ctx, &pb.ApplyRequest{ProtocolVersion: api.ProtocolVersion, Command: raw})
	if err != nil || res.Code != 0 {
		c.t.Fatalf("move: %v, %v", res, err)
	}
}

func all(*pb.Segment) bool { return true }

// awaitEmpty waits until the server has no segments.
func (c *cluster) awaitEmpty() {
	c.t.Helper()
	eventually(c.t, c.id+" is empty", func() bool {
		files, _ := filepath.Glob(filepath.Join(c.data, "segments", "*", "*"))
		return len(c.srv.segments.All()) == 0 && len(c.srv.consumers.All()) == 0 && len(files) == 0
	})
	if n := c.srv.segments.Memory.Held.Load(); n != 0 {
		c.t.Errorf("%s still counts %d bytes", c.id, n)
	}
}

// Moved segments, sealed or consuming, are complete on the target and removed from the source.
func TestSegmentsMove(t *testing.T) { testutil.VirtualTime(t, testSegmentsMove) }

func testSegmentsMove(t *testing.T) {
	a := newCluster(t, 2, 100, "")
	a.add(0, 0, 250)
	a.add(1, 250, 50)
	a.awaitEvents(300)
	a.awaitDurable(2)
	b := a.second()
	a.move(b.id, all)
	b.awaitEvents(300)
	a.awaitEmpty()
	b.add(0, 300, 200)
	b.awaitEvents(500)
	b.awaitDurable(4)
	b.move(a.id, all)
	a.awaitEvents(500)
	b.awaitEmpty()
	a.checkContiguous()
}

// A stale broker queries a partition that has moved. It must get an error instead of partial
// results.
func TestStaleQueryOfMovedPartitionFails(t *testing.T) {
	testutil.VirtualTime(t, testStaleQueryOfMovedPartitionFails)
}

func testStaleQueryOfMovedPartitionFails(t *testing.T) {
	a := newCluster(t, 1, 100, "")
	a.add(0, 0, 50)
	a.awaitEvents(50)
	old := a.srv.View().State()
	a.add(0, 50, 100)
	a.awaitEvents(150)
	a.awaitDurable(1)
	b := a.second()
	a.move(b.id, func(seg *pb.Segment) bool { return seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING })
	b.add(0, 150, 30)
	eventually(t, "the partition has moved", func() bool { return len(a.srv.consumers.All()) == 0 && len(a.srv.segments.All()) == 1 })
	a.srv.Close()
	a.start()
	eventually(t, "the sealed segment is loaded", func() bool { _, ready := a.srv.Health(); return ready && len(a.srv.segments.All()) == 1 })
	if n, _, err := a.totalOf(old); err == nil {
		t.Errorf("%d rows of 180, and no error", n)
	}
}

// Repeatedly moving a consuming segment neither loses nor duplicates records.
func TestConsumingSegmentMovesRepeatedly(t *testing.T) {
	// This test uses real time instead of virtual time, so that it interrupts the servers in the
	// middle of their work.
	t.Parallel()
	a := newCluster(t, 1, 100, "")
	b := a.second()
	rows := 0
	open := func(seg *pb.Segment) bool { return seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING }
	for i := range 12 {
		a.add(0, rows, 45)
		rows += 45
		time.Sleep(time.Duration(i%4) * 5 * time.Millisecond)
		a.move([]*cluster{b, a}[i%2].id, open)
	}
	a.move(a.id, all)
	a.awaitEvents(rows)
	a.awaitDurableRows(rows - 99)
	a.awaitEvents(rows)
	b.awaitEmpty()
	a.checkContiguous()
}

// The only copy of a reassigned segment stays until it is uploaded, if no other server can fetch
// it.
func TestLastCopyIsKept(t *testing.T) { testutil.VirtualTime(t, testLastCopyIsKept) }

func testLastCopyIsKept(t *testing.T) {
	a := newController(t, 1)
	a.hidden = true
	a.start()
	a.makeTable(1, 100, "")
	a.deep.down.Store(true)
	a.add(0, 0, 150)
	a.awaitEvents(150)
	eventually(t, "a committed segment", func() bool { return len(a.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) == 1 })
	a.stream.Trim(0, 100)
	b := a.second()
	a.move(b.id, all)
	eventually(t, "the new replica lacks the segment", func() bool { h, ready := b.srv.Health(); return !ready && h["segments"] != "ok" })
	time.Sleep(100 * time.Millisecond)
	if files, _ := filepath.Glob(filepath.Join(a.data, "segments", "*", "*.seg")); len(files) != 1 {
		t.Fatalf("files %v", files)
	}
	a.deep.down.Store(false)
	b.awaitEvents(150)
	b.awaitDurable(1)
	a.awaitEmpty()
}

// A consuming segment moves away from a server before the controller has listed that server in
// Serving. The stream no longer has the records, so the server must keep the only copy.
func TestLastConsumingCopyIsKept(t *testing.T) { testutil.VirtualTime(t, testLastConsumingCopyIsKept) }

func testLastConsumingCopyIsKept(t *testing.T) {
	a := newCluster(t, 1, 1000, "")
	a.add(0, 0, 50)
	a.awaitEvents(50)
	b := a.second()
	b.link.rejectServing.Store(true)
	a.srv.Close()
	mustRemove(t, a.data)
	a.move(b.id, all)
	b.awaitEvents(50)
	a.stream.Trim(0, 50)
	b.move(a.id, all)
	time.Sleep(2 * reconcileInterval)
	a.start()
	a.awaitEvents(50)
	b.link.rejectServing.Store(false)
	b.awaitEmpty()
}

// A sealed segment records which threshold it reached.
func TestSealReasons(t *testing.T) { testutil.VirtualTime(t, testSealReasons) }

func testSealReasons(t *testing.T) {
	c := newCluster(t, 1, 1_000_000, "")
	rows := 0
	f := func(want string, n int, reach func()) {
		t.Helper()
		before := len(c.segments(pb.SegmentStatus_SEGMENT_DURABLE))
		c.add(0, rows, n)
		rows += n
		c.awaitEvents(rows)
		if got := c.segments(pb.SegmentStatus_SEGMENT_CONSUMING); len(got) != 1 {
			t.Fatalf("%s: consuming %v", want, got)
		}
		reach()
		c.awaitDurable(before + 1)
		sealed := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)
		if got := sealed[len(sealed)-1]; got.EndReason != want || got.Rows != uint64(n) {
			t.Errorf("sealed for %q with %d rows, want %q with %d", got.EndReason, got.Rows, want, n)
		}
		c.awaitEvents(rows)
	}
	f("time", 30, func() {
		c.define(func(cfg *schema.TableConfig) { cfg.Stream.FlushTime = time.Minute })
		time.Sleep(50 * time.Second)
		if len(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)) > 0 {
			t.Error("the segment was sealed before its time threshold")
		}
		time.Sleep(10 * time.Second)
	})
	f("bytes", 40, func() { c.define(func(cfg *schema.TableConfig) { cfg.Stream.FlushBytes = 10 }) })
	c.define(func(cfg *schema.TableConfig) { cfg.Stream.FlushBytes = 1 << 30 })
	f("rows", 50, func() { c.define(func(cfg *schema.TableConfig) { cfg.Stream.FlushRows = 50 }) })
}
