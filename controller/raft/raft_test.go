package raft

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// open starts a node on an in-memory network. If the test fails, the node logs its Raft status.
func open(t testing.TB, cfg Config) *Node {
	t.Helper()
	if cfg.Listener == nil {
		cfg.Listener = memnet.Listen()
	}
	if cfg.Dial == nil {
		cfg.Dial = func(addr string, _ time.Duration) (net.Conn, error) { return memnet.Dial(context.Background(), addr) }
	}
	n, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("node %s: %v, leader %q, catching up %t, %+v, members %+v", n.id, n.raft.State(), n.Leader(), n.CatchingUp(), n.Stats(), n.Members())
		}
		n.Close()
	})
	return n
}

// lead waits until the node is the leader and has applied all committed entries.
func lead(t testing.TB, n *Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	testutil.Eventually(t, func() error { return n.Barrier(ctx) })
}

func set(t *testing.T, n *Node, name string) {
	t.Helper()
	apply(t, n, &pb.Command{Body: &pb.Command_PutSchema{PutSchema: &pb.PutSchema{
		Schema: &pb.Schema{Name: name, Document: []byte(name), Columns: []*pb.Column{{Id: 1, Name: "a"}}}}}})
}

func apply(t *testing.T, n *Node, cmd *pb.Command) {
	t.Helper()
	raw, err := proto.Marshal(cmd)
	if err != nil {
		t.Fatal(err)
	}
	res, err := n.Apply(t.Context(), raw)
	if err != nil || res.Code != 0 {
		t.Fatalf("apply: %+v, %v", res, err)
	}
}

func TestSnapshotAndRestart(t *testing.T) { testutil.VirtualTime(t, testSnapshotAndRestart) }

func testSnapshotAndRestart(t *testing.T) {
	dir := t.TempDir()
	n := open(t, Config{ID: "a", Dir: dir})
	lead(t, n)
	for i := range 50 {
		set(t, n, fmt.Sprint("before", i))
	}
	if err := n.Snapshot(); err != nil {
		t.Fatal(err)
	}
	if err := n.Snapshot(); err != nil {
		t.Fatalf("second snapshot of the same state: %v", err)
	}
	set(t, n, "after")
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if !HasState(dir) || HasState(filepath.Join(dir, "nothing")) {
		t.Error("HasState is wrong")
	}
	n = open(t, Config{ID: "a", Dir: dir})
	lead(t, n)
	if st := n.State(); st.Schema("before49") == nil || st.Schema("after") == nil {
		t.Error("the state is incomplete after the restart")
	}
	if s := n.Stats(); s.SnapshotIndex == 0 || s.AppliedIndex < s.SnapshotIndex || s.Term < 2 {
		t.Errorf("stats %+v", s)
	}
}

func TestRejectsForeignDirectory(t *testing.T) { testutil.VirtualTime(t, testRejectsForeignDirectory) }

func testRejectsForeignDirectory(t *testing.T) {
	f := func(want string, cfg Config) {
		t.Helper()
		cfg.Listener = memnet.Listen()
		n, err := Open(cfg)
		if err == nil {
			n.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v does not contain %q", err, want)
		}
	}
	dir := t.TempDir()
	open(t, Config{ID: "a", Dir: dir, Peers: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"}}).Close()
	f(`belongs to controller "a", not "b"`, Config{ID: "b", Dir: dir})
}

func TestApplyErrors(t *testing.T) { testutil.VirtualTime(t, testApplyErrors) }

func testApplyErrors(t *testing.T) {
	n := open(t, Config{ID: "a", Peers: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"}})
	if _, err := n.Apply(t.Context(), nil); !errors.Is(err, ErrNotLeader) {
		t.Errorf("without a leader: %v", err)
	}
	n.Close()
	if _, err := n.Apply(t.Context(), nil); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
	if err := n.Watch(t.Context(), 0, state.Interest{}, func(*pb.WatchEvent) error { return nil }); err == nil {
		t.Error("Watch succeeded on a closed node")
	}
	if err := n.WaitIndex(t.Context(), 99); !errors.Is(err, ErrClosed) {
		t.Errorf("waiting at a closed node: %v", err)
	}
}

// TestGarbage proposes a malformed command.
func TestGarbage(t *testing.T) { testutil.VirtualTime(t, testGarbage) }

func testGarbage(t *testing.T) {
	n := open(t, Config{ID: "a"})
	lead(t, n)
	for _, raw := range [][]byte{nil, {0xff}, []byte("garbage")} {
		if res, err := n.Apply(t.Context(), raw); err != nil || res.Code == 0 {
			t.Errorf("%q: %+v, %v", raw, res, err)
		}
	}
	set(t, n, "x")
}

func TestRing(t *testing.T) {
	var r changeRing
	change := func(n int) []*pb.Change { return make([]*pb.Change, n) }
	add := func(index uint64, changes []*pb.Change) { r.add(index, changes, make([]*pb.Segment, len(changes)), 0) }
	if news, ok := r.since(0); !ok || len(news) != 0 {
		t.Error("an empty ring is not empty")
	}
	add(1, change(0))
	add(5, change(1))
	add(7, change(2))
	f := func(after uint64, want int, known bool) {
		t.Helper()
		if news, ok := r.since(after); len(news) != want || ok != known {
			t.Errorf("since %d: %d entries, %v; want %d, %v", after, len(news), ok, want, known)
		}
	}
	f(0, 2, true)
	f(5, 1, true)
	f(6, 1, true)
	f(7, 0, true)
	f(99, 0, true)
	add(8, change(ringChanges-1))
	f(5, 0, false)
	f(7, 1, true)
	for i := range uint64(2 * ringEntries) {
		add(10+i, change(1))
	}
	if len(r.entries) > ringEntries || r.changes != len(r.entries) {
		t.Errorf("%d entries, %d changes", len(r.entries), r.changes)
	}
	r.reset(3)
	f(2, 0, false)
	f(3, 0, true)
}

// The changes of segments that no longer exist must not stay in memory.
func TestRingFollowsTheNumberOfSegments(t *testing.T) {
	var r changeRing
	add := func(index uint64, segments int) weak.Pointer[pb.Change] {
		c := &pb.Change{Entity: &pb.Change_Segment{Segment: &pb.Segment{}}}
		r.add(index, slices.Repeat([]*pb.Change{c}, minRingSegments), make([]*pb.Segment, minRingSegments), segments)
		return weak.Make(c)
	}
	first := add(1, 3*minRingSegments)
	add(2, 3*minRingSegments)
	if news, ok := r.since(0); !ok || len(news) != 2 {
		t.Errorf("a large state has %d entries", len(news))
	}
	r.entries = slices.Grow(r.entries, 1) // so that the next entry does not replace the array
	add(3, 0)
	runtime.GC()
	if news, ok := r.since(2); !ok || len(news) != 1 || r.floor != 2 || first.Value() != nil {
		t.Errorf("an empty state has the entries after %d, and retains the change %v", r.floor, first.Value())
	}
}

// TestWatchTooOld starts a watch at an index that has been evicted from the buffer of recent
// changes.
func TestWatchTooOld(t *testing.T) { testutil.VirtualTime(t, testWatchTooOld) }

func testWatchTooOld(t *testing.T) {
	n := open(t, Config{ID: "a"})
	lead(t, n)
	set(t, n, "a")
	first := n.State().Index
	set(t, n, "b")
	n.fsm.ring.reset(n.State().Index)
	stop := errors.New("stop")
	var got *pb.WatchEvent
	err := n.Watch(t.Context(), first, state.Interest{}, func(ev *pb.WatchEvent) error { got = ev; return stop })
	if !errors.Is(err, stop) || !got.Snapshot || !got.SnapshotEnd || len(got.Changes) != 2 || got.Index != n.State().Index {
		t.Errorf("watch: %v, %v", got, err)
	}
	err = n.Watch(t.Context(), n.State().Index, state.Interest{}, func(ev *pb.WatchEvent) error { got = ev; return stop })
	if !errors.Is(err, stop) || got.Snapshot || len(got.Changes) != 0 {
		t.Errorf("watch from the current index: %v, %v", got, err)
	}
}

// TestBrokerGetsTableWithIndex checks that a broker's watch does not report the log index of a
// table's creation before it has delivered the table.
func TestBrokerGetsTableWithIndex(t *testing.T) {
	testutil.VirtualTime(t, testBrokerGetsTableWithIndex)
}

func testBrokerGetsTableWithIndex(t *testing.T) {
	n := open(t, Config{ID: "a"})
	lead(t, n)
	set(t, n, "other")
	first := n.State().Index
	apply(t, n, &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table: &pb.Table{Name: "t", Type: "REALTIME", Schema: &pb.Schema{Columns: []*pb.Column{{Id: 1, Name: "a"}}}, ConfigJson: []byte("{}")}}}})
	apply(t, n, &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "k", Value: "v"}}})
	of := state.Interest{Broker: state.NewBrokerFilter(&pb.Instance{Id: "b", Role: pb.Role_ROLE_BROKER}, nil)}
	stop := errors.New("stop")
	err := n.Watch(t.Context(), first, of, func(ev *pb.WatchEvent) error {
		for _, c := range ev.Changes {
			if c.GetTable().GetName() == "t" && !c.Hidden {
				return stop
			}
		}
		return fmt.Errorf("index %d comes without the table: %v", ev.Index, ev.Changes)
	})
	if !errors.Is(err, stop) {
		t.Error(err)
	}
}

// TestWatchFollows reads every change in order while commands are applied.
func TestWatchFollows(t *testing.T) { testutil.VirtualTime(t, testWatchFollows) }

func testWatchFollows(t *testing.T) {
	n := open(t, Config{ID: "a"})
	lead(t, n)
	const total = 2000
	seen := make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	done := errors.New("done")
	go func() {
		next := 0
		seen <- n.Watch(ctx, 0, state.Interest{}, func(ev *pb.WatchEvent) error {
			for _, c := range ev.Changes {
				want := fmt.Sprintf("s%06d", next)
				if c.GetSchema().GetName() != want {
					return fmt.Errorf("got %s, want %s", c.GetSchema().GetName(), want)
				}
				if next++; next == total {
					return done
				}
			}
			return nil
		})
	}()
	for i := range total {
		set(t, n, fmt.Sprintf("s%06d", i))
	}
	if err := <-seen; !errors.Is(err, done) {
		t.Error(err)
	}
}

// TestHandshake connects with the right secret, a wrong one, and none.
func TestHandshake(t *testing.T) {
	cluster, of := "", ""
	serve := func(secret string) (*streamLayer, chan error) {
		l, err := net.Listen("tcp", "127.0.0.1:0") // real TCP, to cover the default dialer
		if err != nil {
			t.Fatal(err)
		}
		// Copy the variable, because the server goroutine may read it after the test has moved on
		// and changed it.
		own := cluster
		s := newStreamLayer(l, "", secret, func() string { return own })
		got := make(chan error, 1)
		go func() {
			c, err := s.Accept()
			if err == nil {
				_, err = c.Read(make([]byte, 1))
				c.Close()
			}
			got <- err
		}()
		t.Cleanup(func() { s.Close(); s.closeAccepted() })
		return s, got
	}
	f := func(name, server, client string, ok bool) {
		t.Helper()
		s, got := serve(server)
		c, err := newStreamLayer(nil, "", client, func() string { return of }).Dial(raftAddress(s), time.Second)
		if err == nil {
			c.Write([]byte("x"))
			err = <-got
			c.Close()
		}
		if (err == nil) != ok {
			t.Errorf("%s: %v", name, err)
		}
	}
	f("right", "s", "s", true)
	f("wrong", "s", "t", false)
	f("open", "", "", true)
	cluster = "c1"
	f("new in the cluster", "s", "s", true)
	of = "c1"
	f("of the cluster", "s", "s", true)
	of = "c2"
	f("of another cluster", "s", "s", false)
	cluster = ""
	f("of a cluster that the other joins", "s", "s", true)
	s, got := serve("s")
	c, err := net.Dial("tcp", s.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c.Write(make([]byte, 100))
	c.Close()
	if <-got == nil {
		t.Error("an all-zero handshake proof was accepted")
	}
}

func raftAddress(s *streamLayer) raft.ServerAddress {
	return raft.ServerAddress(s.Listener.Addr().String())
}

func TestRingCountsReplacedBitmaps(t *testing.T) {
	rows := make([]byte, 1<<20)
	version := func() *pb.Segment { return &pb.Segment{DeleteBitmaps: []*pb.DeleteBitmap{{}, {Rows: rows}}} }
	var shared, replaced, deleted changeRing
	for i := range uint64(100) {
		seg := version()
		changes := []*pb.Change{{Entity: &pb.Change_Segment{Segment: seg}}}
		shared.add(i+1, changes, []*pb.Segment{seg}, 1)
		replaced.add(i+1, changes, []*pb.Segment{version()}, 1)
		deleted.add(i+1, []*pb.Change{{Deleted: true, Entity: &pb.Change_Segment{Segment: seg}}}, nil, 1)
	}
	if len(shared.entries) != 100 || len(replaced.entries) > 16 || len(deleted.entries) > 16 {
		t.Errorf("%d entries with a shared bitmap, %d with their own, and %d of deleted segments", len(shared.entries), len(replaced.entries), len(deleted.entries))
	}
	many := &pb.Segment{DeleteBitmaps: make([]*pb.DeleteBitmap, 1024)}
	if n := weight([]*pb.Change{{Entity: &pb.Change_Segment{Segment: many}}}, []*pb.Segment{many}); n < 32 {
		t.Errorf("a list of 1,024 shared bitmaps weighs %d", n)
	}
}

// Apply proposes an encoded command and waits until it is applied here.
func (n *Node) Apply(ctx context.Context, command []byte) (*state.Result, error) {
	return n.Enqueue(ctx, command)()
}
