package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// startThreeVoters starts a cluster of three controllers, all of them Raft voters.
func startThreeVoters(t *testing.T, change func(*Config)) []*testNode {
	t.Helper()
	return startVoters(t, 3, change)
}

// startVoters starts a cluster with the given number of voters.
func startVoters(t *testing.T, n int, change func(*Config)) []*testNode {
	t.Helper()
	peers := map[string]string{}
	cfgs := make([]Config, n)
	for i := range cfgs {
		id := fmt.Sprintf("Controller_%d", i)
		cfgs[i] = Config{ID: id, Demo: true, RaftListener: memnet.Listen(), GRPCListener: memnet.Listen(), ElectionTimeout: 150 * time.Millisecond,
			Secret: "s3cret", Peers: peers}
		peers[id] = cfgs[i].RaftListener.Addr().String()
		if change != nil {
			change(&cfgs[i])
		}
	}
	var nodes []*testNode
	for _, cfg := range cfgs {
		nodes = append(nodes, start(t, cfg))
	}
	ready(t, nodes...)
	return nodes
}

// leader waits until one of the running nodes is the leader, and returns it.
func leader(t *testing.T, nodes []*testNode) *testNode {
	t.Helper()
	var found *testNode
	eventually(t, "a leader", func() bool {
		for _, n := range nodes {
			if !n.stopped && n.cluster.IsLeader() {
				found = n
				return true
			}
		}
		return false
	})
	return found
}

func follower(t *testing.T, nodes []*testNode) *testNode {
	t.Helper()
	l := leader(t, nodes)
	for _, n := range nodes {
		if n != l && !n.stopped {
			return n
		}
	}
	t.Fatal("no follower")
	return nil
}

func dial(t *testing.T, secret string, nodes ...*testNode) *api.Client {
	t.Helper()
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.grpcL.Addr().String())
	}
	c, err := api.Dial(addrs, secret, api.WithDialer(memnet.Dial))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// TestThreeVoters writes through a follower and checks that every node can read the change.
func TestThreeVoters(t *testing.T) { testutil.VirtualTime(t, testThreeVoters) }

func testThreeVoters(t *testing.T) {
	nodes := startThreeVoters(t, nil)
	f := follower(t, nodes)
	tab := f.createTable(t)
	if tab == nil {
		t.Fatal("a follower does not see its own write")
	}
	c := dial(t, "s3cret", f)
	register(t, c, serverInstance("Server_a_1", 1))
	propose(t, c, tab.Id, 0)
	if s := consuming(f, tab.Id, 0); s == nil || len(s.Replicas) != 1 {
		t.Fatalf("segment at the follower: %v", s)
	}
	if o := f.liveness.Observe(context.Background()); !o["Server_a_1"].Alive {
		t.Errorf("a follower does not know that the server is alive: %v", o)
	}
	// A follower gets the reports that it asks for, also beyond the first page, and no others.
	seg := consuming(f, tab.Id, 0)
	reports := []*pb.SegmentReport{{Name: seg.Name, Rows: 7}, {Name: "other"}}
	if _, err := c.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "Server_a_1", Segments: reports}); err != nil {
		t.Fatal(err)
	}
	wanted := append(slices.Repeat([]*pb.Segment{{Name: "absent", Replicas: seg.Replicas}}, 10_000), seg)
	if o := f.liveness.ObserveSegments(t.Context(), slices.Values(wanted))["Server_a_1"]; o.Report(seg.Name).GetRows() != 7 || o.Report("other") != nil {
		t.Errorf("a follower has the reports %v and %v", o.Report(seg.Name), o.Report("other"))
	}
	eventually(t, "all controllers are registered and alive", func() bool {
		var doc struct {
			Counts      map[string]int
			Controllers []struct{ Alive, Leader bool }
		}
		f.get(t, "/v1/overview", &doc)
		alive := 0
		for _, c := range doc.Controllers {
			if c.Alive {
				alive++
			}
		}
		return doc.Counts["controllers"] == 3 && alive == 3
	})
}

func TestWrongSecret(t *testing.T) { testutil.VirtualTime(t, testWrongSecret) }

func testWrongSecret(t *testing.T) {
	n := startSingleNode(t, func(c *Config) { c.Secret = "right" })
	ctx := context.Background()
	if _, err := dial(t, "wrong", n).Register(ctx, &pb.RegisterRequest{Instance: serverInstance("Server_a_1", 1)}); err == nil {
		t.Error("Register succeeded with a wrong secret")
	}
	if err := dial(t, "", n).Watch(ctx, &pb.WatchRequest{}, func(*pb.WatchEvent) error { return nil }); err == nil {
		t.Error("Watch succeeded without a secret")
	}
}

// TestLeaderKill kills the leader while a client ends segments, sending each request twice. The
// partition's segments must still form a contiguous sequence.
func TestLeaderKill(t *testing.T) { testutil.VirtualTime(t, testLeaderKill) }

func testLeaderKill(t *testing.T) {
	nodes := startThreeVoters(t, nil)
	tab := leader(t, nodes).createTable(t)
	c := dial(t, "s3cret", nodes...)
	register(t, c, serverInstance("Server_a_1", 1))
	propose(t, c, tab.Id, 0)
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()

	seg := consuming(leader(t, nodes), tab.Id, 0)
	const rounds = 30
	for i := range rounds {
		if i == rounds/3 {
			leader(t, nodes).stop()
		}
		seg = endTwice(t, ctx, c, seg, i)
	}
	l := leader(t, nodes)
	var at, rows uint64
	for s := range l.State().PartitionSegments(tab.Id, 0) {
		if s.Sequence != at || s.FirstSeq != rows {
			t.Fatalf("segment %s: sequence %d, first row %d, want %d and %d", s.Name, s.Sequence, s.FirstSeq, at, rows)
		}
		at++
		rows += s.Rows
	}
	if at != rounds+1 || rows != rounds*10 {
		t.Errorf("%d segments with %d rows", at, rows)
	}
}

// endTwice sends two concurrent requests to end a segment and returns its successor.
func endTwice(t *testing.T, ctx context.Context, c *api.Client, seg *pb.Segment, i int) *pb.Segment {
	t.Helper()
	req := &pb.EndSegmentRequest{InstanceId: "Server_a_1", Segment: seg.Name, EndOffset: offset((i + 1) * 10), Rows: 10, Records: 10}
	var wg sync.WaitGroup
	var res [2]*pb.EndSegmentResponse
	var errs [2]error
	for k := range res {
		wg.Go(func() { res[k], errs[k] = c.EndSegment(ctx, req) })
	}
	wg.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatalf("round %d: %v", i, err)
	}
	if res[0].Next.GetName() != res[1].Next.GetName() || res[0].Next == nil {
		t.Fatalf("round %d: the responses differ: %v and %v", i, res[0].Next, res[1].Next)
	}
	return res[0].Next
}

// collector records the events of a watch.
type collector struct {
	snapshots int
	index     uint64
	tables    map[string]bool
	segments  map[string]*pb.Segment
}

func newCollector() *collector {
	return &collector{tables: map[string]bool{}, segments: map[string]*pb.Segment{}}
}

var errEnough = errors.New("enough")

// follow watches for state changes until it reaches the log index given by to.
func (c *collector) follow(ctx context.Context, w api.Controller, to uint64) error {
	err := w.Watch(ctx, &pb.WatchRequest{FromIndex: c.index}, func(ev *pb.WatchEvent) error {
		if ev.Snapshot && ev.SnapshotEnd {
			c.snapshots++
		}
		for _, ch := range ev.Changes {
			c.take(ch)
		}
		if !ev.Snapshot || ev.SnapshotEnd {
			c.index = ev.Index
		}
		if c.index >= to {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

func (c *collector) take(ch *pb.Change) {
	if tab := ch.GetTable(); tab != nil {
		c.tables[tab.Name] = !ch.Deleted
	}
	if s := ch.GetSegment(); s != nil {
		c.segments[s.Name] = s
		if ch.Deleted {
			delete(c.segments, s.Name)
		}
	}
}

// TestWatchResume checks that a watch resumes on another controller.
func TestWatchResume(t *testing.T) { testutil.VirtualTime(t, testWatchResume) }

func testWatchResume(t *testing.T) {
	nodes := startThreeVoters(t, nil)
	l := leader(t, nodes)
	tab := l.createTable(t)
	c := dial(t, "s3cret", nodes...)
	register(t, c, serverInstance("Server_a_1", 1))
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	col := newCollector()
	if err := col.follow(ctx, c, l.State().Index); err != nil {
		t.Fatal(err)
	}
	if col.snapshots != 1 || !col.tables["events"] {
		t.Fatalf("first watch: %+v", col)
	}
	propose(t, c, tab.Id, 0, 1, 2)
	l.stop()
	l = leader(t, nodes)
	propose(t, c, tab.Id, 3)
	want := l.State().Index
	for col.index < want {
		if err := col.follow(ctx, c, want); err != nil && ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	if col.snapshots != 1 || len(col.segments) != 4 {
		t.Errorf("after the change of leader: %d snapshots, segments %v", col.snapshots, col.segments)
	}
}

// TestWatchOtherCluster starts a watch from a log index that this cluster has never reached.
func TestWatchOtherCluster(t *testing.T) { testutil.VirtualTime(t, testWatchOtherCluster) }

func testWatchOtherCluster(t *testing.T) {
	n := startSingleNode(t, nil)
	col := newCollector()
	col.index = 1 << 40
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	var snapshot bool
	err := n.Watch(ctx, &pb.WatchRequest{FromIndex: col.index}, func(ev *pb.WatchEvent) error {
		snapshot = ev.Snapshot
		return errEnough
	})
	if !errors.Is(err, errEnough) || !snapshot {
		t.Errorf("watch: %v, snapshot %v", err, snapshot)
	}
}

func TestFollowerWithBacklogSendsClientsElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startThreeVoters(t, nil)
		lead, behind := leader(t, nodes), follower(t, nodes)
		service, request := &grpcService{c: behind.Controller}, &pb.ApplyRequest{ProtocolVersion: api.ProtocolVersion}
		// Barriers stand in for a slow replay, because they advance the commit index but not the state. Any command of
		// the leader's own ends such a backlog, so it can take several attempts.
		var err error
		for attempt := 0; attempt < 10 && !errors.Is(api.FromStatus(err), api.ErrUnavailable); attempt++ {
			register(t, behind, serverInstance(fmt.Sprint("s", attempt), uint32(1+attempt)))
			for range maxBacklog + 100 {
				if err := lead.cluster.Node.Barrier(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(300 * time.Millisecond) // for the commit index to reach the follower
			_, err = service.Propose(t.Context(), request)
		}
		_, statusErr := service.Status(t.Context(), &pb.StatusRequest{Latest: true})
		_, ddlErr := service.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{})
		_, segmentErr := service.EndSegment(t.Context(), &pb.EndSegmentRequest{})
		for call, err := range map[string]error{"Propose": err, "LatestIndex": statusErr, "ApplyDDL": ddlErr, "EndSegment": segmentErr} {
			if !errors.Is(api.FromStatus(err), api.ErrUnavailable) {
				t.Errorf("%s: got %v, want an error that makes the client fail over", call, err)
			}
		}
		if _, err := dial(t, "s3cret", behind, lead).LatestIndex(t.Context()); err != nil {
			t.Errorf("a client with both controllers: %v", err)
		}
		time.Sleep(2 * time.Second)
		if err := service.checkBacklog(); err != nil {
			t.Errorf("a follower with nothing to apply: %v", err)
		}
	})
}
