package scatter

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeController only sends watch events.
type fakeController struct {
	api.Controller
	events chan *pb.WatchEvent
}

func (f *fakeController) Watch(ctx context.Context, _ *pb.WatchRequest, g func(*pb.WatchEvent) error) error {
	for {
		select {
		case ev := <-f.events:
			if err := g(ev); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// server is a fake server. By default it returns one row per segment, containing the segment's
// name. Tests can override that by setting execute.
type server struct {
	Server // left nil, because these tests never call the write methods

	execute  func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error)
	calls    atomic.Int32
	progress atomic.Pointer[pb.ProgressResponse]
	// ping is atomic because the broker probes an unresponsive server in the background.
	ping atomic.Pointer[func(context.Context) error]
}

// setPing replaces the handler of pings. With nil, pings succeed immediately.
func (s *server) setPing(handler func(context.Context) error) { s.ping.Store(&handler) }

func (s *server) Ping(ctx context.Context) error {
	if handler := s.ping.Load(); handler != nil && *handler != nil {
		return (*handler)(ctx)
	}
	return nil
}

func (s *server) Execute(ctx context.Context, _ string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	s.calls.Add(1)
	if s.execute != nil {
		return s.execute(ctx, f, emit)
	}
	return answer(f, emit)
}

func (s *server) SystemTable(context.Context, string, ...string) (*column.Batch, error) {
	return nil, errors.New("not asked")
}

func (s *server) Progress(context.Context) (*pb.ProgressResponse, error) {
	return cmp.Or(s.progress.Load(), &pb.ProgressResponse{}), nil
}

func answer(f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	for _, name := range f.Segments {
		v := column.New(schema.Text, 1)
		v.AppendString(name)
		if err := emit(&column.Batch{N: 1, Cols: []*column.Vector{v}}); err != nil {
			return stats.Leaf{}, err
		}
	}
	n := int64(len(f.Segments))
	return stats.Leaf{SegmentsQueried: n, TotalDocs: n, Segments: []stats.Segment{{Name: f.Segments[0], Method: "scan", Docs: 1}}}, nil
}

type servers map[string]*server

func (s servers) Server(_ *clusterview.State, instance string) (Server, error) {
	if s[instance] == nil {
		return nil, errors.New("no address")
	}
	return s[instance], nil
}

func (s servers) Ping(ctx context.Context, st *clusterview.State, instance string) error {
	if _, err := s.Server(st, instance); err != nil {
		return err
	}
	return s[instance].Ping(ctx)
}

// rig is a test fixture: a Scatter connected to scripted servers.
type rig struct {
	t       *testing.T
	feed    *fakeController
	index   atomic.Uint64
	sc      *Scatter
	servers servers
}

func newRig(t *testing.T, names ...string) *rig {
	log := slog.New(slog.NewTextHandler(io.Discard, nil))
	g := &rig{t: t, feed: &fakeController{events: make(chan *pb.WatchEvent)}, servers: servers{}}
	view := clusterview.New("b", log)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); view.Run(ctx, g.feed) }()
	t.Cleanup(func() { cancel(); <-done })
	var changes []*pb.Change
	for _, n := range names {
		g.servers[n] = &server{}
		changes = append(changes, &pb.Change{Entity: &pb.Change_Instance{Instance: &pb.Instance{Id: n, Role: pb.Role_ROLE_SERVER}}})
	}
	changes = append(changes, &pb.Change{Entity: &pb.Change_Table{Table: &pb.Table{Id: 1, Name: "t"}}})
	g.index.Store(1)
	g.feed.events <- &pb.WatchEvent{Index: 1, Snapshot: true, SnapshotEnd: true, Changes: changes}
	g.sc = New(view, g.servers, nil)
	t.Cleanup(g.sc.Close)
	return g
}

// place sets a segment's replicas, or deletes the segment if there are none.
func (g *rig) place(name string, replicas ...string) {
	g.send(name, replicas...)
	synctest.Wait()
}

// send is like place, but does not wait for the broker to see the change, so it can be called from
// any goroutine.
func (g *rig) send(name string, replicas ...string) {
	g.feed.events <- &pb.WatchEvent{Index: g.index.Add(1), Changes: []*pb.Change{{
		Deleted: len(replicas) == 0,
		Entity:  &pb.Change_Segment{Segment: &pb.Segment{TableId: 1, Name: name, Status: pb.SegmentStatus_SEGMENT_CONSUMING, Replicas: replicas}},
	}}}
}

// run runs a leaf and returns the names of the segments that were read, sorted.
func (g *rig) run(ctx context.Context, o leaf.Options) (string, leaf.Stats, error) {
	leaf := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Limit: -1}
	var got []string
	var busy atomic.Bool
	r := g.sc.NewRunner(o)
	err := r.RunLeaf(&fn.Context{Context: ctx}, leaf, func(b *column.Batch) error {
		if busy.Swap(true) {
			g.t.Error("emit was called concurrently")
		}
		got = append(got, string(b.Cols[0].Bytes(0)))
		busy.Store(false)
		return nil
	})
	slices.Sort(got)
	return strings.Join(got, " "), r.Stats(), err
}

func TestAllPartsAreGathered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b", "c")
		g.place("s1", "a")
		g.place("s2", "b")
		g.place("s3", "b")
		got, st, err := g.run(t.Context(), leaf.Options{Trace: true})
		if err != nil || got != "s1 s2 s3" {
			t.Errorf("got %q, %v", got, err)
		}
		if st.ServersQueried != 2 || st.ServersResponded != 2 || st.SegmentsQueried != 3 || len(st.Leaves) != 1 {
			t.Errorf("stats %+v", st)
		}
		for _, lines := range st.Leaves {
			if len(lines) != 4 || !strings.Contains(strings.Join(lines, "\n"), "b: 2 segments") {
				t.Errorf("trace %q", lines)
			}
		}
	})
}

type lacks []string

func (l lacks) Error() string             { return "lacking" }
func (l lacks) MissingSegments() []string { return l }

// A failed request is retried on the server to which its segments have moved. Requests to other
// servers are not repeated.
func TestMovedSegmentIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b", "c")
		g.place("s1", "a")
		g.place("s2", "b")
		g.servers["b"].execute = func(_ context.Context, f *plan.Fragment, _ func(*column.Batch) error) (stats.Leaf, error) {
			go g.send("s2", "c")
			return stats.Leaf{}, lacks(f.Segments)
		}
		got, _, err := g.run(t.Context(), leaf.Options{})
		if err != nil || got != "s1 s2" {
			t.Errorf("got %q, %v", got, err)
		}
		if n := g.servers["a"].calls.Load(); n != 1 {
			t.Errorf("server a received %d requests, want 1", n)
		}
	})
}

func TestRestartingServerIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.place("s1", "a")
		g.place("s2", "b")
		back := time.Now().Add(time.Second)
		g.servers["b"].execute = func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			if time.Now().Before(back) {
				return stats.Leaf{}, errors.New("connection refused")
			}
			return answer(f, emit)
		}
		got, _, err := g.run(t.Context(), leaf.Options{})
		if err != nil || got != "s1 s2" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestOutageIsNamed(t *testing.T) {
	f := func(name string, fault error, code, want string) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, "a", "b")
				g.place("s1", "a")
				g.place("s2", "b")
				g.servers["b"].execute = func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
					return stats.Leaf{}, fault
				}
				start := time.Now()
				_, _, err := g.run(t.Context(), leaf.Options{})
				if sqlerr.Code(err) != code || !strings.Contains(err.Error(), want) {
					t.Errorf("error %v (%s), want %s with %q", err, sqlerr.Code(err), code, want)
				}
				if d := time.Since(start); d > 2*retryTimeout {
					t.Errorf("took %v", d)
				}
			})
		})
	}
	f("connection", errors.New("connection refused"), sqlerr.ConnectionFailure, "server b: connection refused")
	f("segment", lacks{"s2"}, sqlerr.IOError, "s2")
	f("partition", &missingError{"partition 3 is still catching up", []string{"s2"}, true}, sqlerr.IOError, "partition 3 is still catching up")
	f("query error", sqlerr.New(sqlerr.DivisionByZero, "division by zero"), sqlerr.DivisionByZero, "division by zero")
}

// A response that breaks off is retried without duplicate rows. If it has exceeded the buffer
// and started streaming, the retry must produce the same rows.
func TestTruncatedResponses(t *testing.T) {
	f := func(name string, bytes int, want string, ok bool) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, "a", "b")
				g.place("s1", "a", "b")
				var broken atomic.Int32
				breakOff := func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
					if broken.Add(1) > 1 {
						return answer(f, emit)
					}
					v := column.New(schema.Text, 1)
					v.AppendString(strings.Repeat("x", bytes))
					if err := emit(&column.Batch{N: 1, Cols: []*column.Vector{v}}); err != nil {
						return stats.Leaf{}, err
					}
					return stats.Leaf{}, errors.New("connection reset")
				}
				g.servers["a"].execute, g.servers["b"].execute = breakOff, breakOff
				got, _, err := g.run(t.Context(), leaf.Options{})
				if (err == nil) != ok || got != want || !ok && sqlerr.Code(err) != sqlerr.ConnectionFailure {
					t.Errorf("got %.20q, %v", got, err)
				}
			})
		})
	}
	f("little", 1, "s1", true)
	f("much", plan.MaxBufferedRowBytes+1, strings.Repeat("x", plan.MaxBufferedRowBytes+1), false)
}

func TestUnplacedSegmentIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a")
		g.place("s1", "nobody")
		go func() {
			time.Sleep(time.Second)
			g.send("s1", "a")
		}()
		got, _, err := g.run(t.Context(), leaf.Options{})
		if err != nil || got != "s1" {
			t.Errorf("got %q, %v", got, err)
		}
		g.place("s2", "nobody")
		if _, _, err = g.run(t.Context(), leaf.Options{}); sqlerr.Code(err) != sqlerr.IOError || !strings.Contains(err.Error(), "s2") {
			t.Errorf("error %v", err)
		}
	})
}

// A leaf is rerouted if its segments are deleted while it runs.
func TestDeletedSegmentCausesReroute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a")
		g.place("s1", "a")
		g.place("s2", "a")
		var once sync.Once
		g.servers["a"].execute = func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			if slices.Contains(f.Segments, "s1") {
				once.Do(func() { go g.send("s1") })
				return stats.Leaf{}, lacks{"s1"}
			}
			return answer(f, emit)
		}
		got, _, err := g.run(t.Context(), leaf.Options{})
		if err != nil || got != "s2" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestTimeoutNamesTheSlowServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "slow")
		g.place("s1", "a")
		g.place("s2", "slow")
		var left int64
		g.servers["slow"].execute = func(ctx context.Context, f *plan.Fragment, _ func(*column.Batch) error) (stats.Leaf, error) {
			left = f.TimeoutMicros
			<-ctx.Done()
			return stats.Leaf{}, ctx.Err()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, _, err := g.run(ctx, leaf.Options{})
		var se *sqlerr.Error
		if !errors.As(err, &se) || se.Code != sqlerr.QueryCanceled || !strings.Contains(se.Detail, "slow") || strings.Contains(se.Detail, "a,") {
			t.Errorf("error %v, detail %q", err, se.Detail)
		}
		if left != 2_000_000 {
			t.Errorf("the fragment had %d µs left", left)
		}
	})
}

// The first error ends the work of all servers.
func TestErrorAndCancelReachAllServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.place("s1", "a")
		g.place("s2", "b")
		ended := make(chan error, 2)
		g.servers["a"].execute = func(ctx context.Context, _ *plan.Fragment, _ func(*column.Batch) error) (stats.Leaf, error) {
			<-ctx.Done()
			ended <- ctx.Err()
			return stats.Leaf{}, ctx.Err()
		}
		g.servers["b"].execute = func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
			return stats.Leaf{}, sqlerr.New(sqlerr.DivisionByZero, "division by zero")
		}
		if _, _, err := g.run(t.Context(), leaf.Options{}); sqlerr.Code(err) != sqlerr.DivisionByZero {
			t.Errorf("error %v", err)
		}
		<-ended
		g.servers["b"].execute = g.servers["a"].execute
		ctx, cancel := context.WithCancel(t.Context())
		go func() { time.Sleep(time.Second); cancel() }()
		if _, _, err := g.run(ctx, leaf.Options{}); !errors.Is(err, context.Canceled) {
			t.Errorf("error %v", err)
		}
		<-ended
		<-ended
	})
}

func TestPartialAnswersNameWhatIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.place("s1", "a")
		g.place("s2", "b")
		g.place("s3", "nobody")
		g.servers["b"].execute = func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
			return stats.Leaf{}, errors.New("connection refused")
		}
		got, st, err := g.run(t.Context(), leaf.Options{AllowPartial: true})
		slices.Sort(st.Missing)
		if err != nil || got != "s1" || !slices.Equal(st.Missing, []string{"s2", "s3"}) {
			t.Errorf("got %q, missing %v, %v", got, st.Missing, err)
		}
	})
}

func TestUnknownTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t)
		node := &plan.Leaf{Table: &schema.Table{ID: 9, Name: "nine"}}
		err := g.sc.NewRunner(leaf.Options{}).RunLeaf(&fn.Context{Context: t.Context()}, node, nil)
		if sqlerr.Code(err) != sqlerr.UndefinedTable {
			t.Errorf("error %v", err)
		}
	})
}

// If a server rejects a fragment, another replica runs it. Without one, the error names the release.
func TestRejectedFragmentFailsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "old", "new")
		old := &remote{inst: &pb.Instance{Id: "old", Build: "0.1"}}
		g.servers["old"].execute = func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
			return stats.Leaf{}, old.unsupported("function f does not exist")
		}
		g.place("s1", "old", "new")
		for range 4 {
			// The query must succeed whichever server is tried first.
			if got, _, err := g.run(t.Context(), leaf.Options{}); err != nil || got != "s1" {
				t.Errorf("got %q, %v", got, err)
			}
		}
		g.place("s2", "old")
		start := time.Now()
		_, _, err := g.run(t.Context(), leaf.Options{AllowPartial: true})
		if sqlerr.Code(err) != sqlerr.FeatureNotSupported || !strings.Contains(err.Error(), "release 0.1") || time.Since(start) > 0 {
			t.Errorf("error %v after %v", err, time.Since(start))
		}
	})
}

// Server a has emitted rows, so the scan cannot start over when a segment that it awaits on b is sealed and split.
func TestSplitOfConsumingSegmentIsFollowed(t *testing.T) {
	change := func(name string, sequence uint64, status pb.SegmentStatus, reason string) *pb.Change {
		seg := &pb.Segment{TableId: 1, Partition: 1, Name: name, Sequence: sequence, Status: status, EndReason: reason, Replicas: []string{"b"}}
		return &pb.Change{Entity: &pb.Change_Segment{Segment: seg}}
	}
	const consuming, ended = pb.SegmentStatus_SEGMENT_CONSUMING, pb.SegmentStatus_SEGMENT_ENDED
	// The split replaces the routed segment, its successor, or a segment after a gap.
	for at, want := range []string{"head next other tail", "head next other routed tail", ""} {
		synctest.Test(t, func(t *testing.T) {
			g, at := newRig(t, "a", "b"), uint64(at)
			send := func(changes ...*pb.Change) { g.feed.events <- &pb.WatchEvent{Index: g.index.Add(1), Changes: changes} }
			send(change("routed", 0, consuming, ""))
			g.place("other", "a")
			g.servers["b"].execute = func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
				if slices.Equal(f.Consuming, []string{"next"}) {
					return answer(f, emit)
				}
				send(&pb.Change{Deleted: at == 0, Entity: change("routed", 0, ended, "").Entity}, change("next", at+2, consuming, ""),
					change("head", at, ended, clusterstate.SplitEndReason), change("tail", at+1, ended, clusterstate.SplitEndReason))
				time.Sleep(time.Second)
				return stats.Leaf{}, lacks(f.Segments)
			}
			if got, _, err := g.run(t.Context(), leaf.Options{}); (err != nil) != (want == "") || err == nil && got != want {
				t.Errorf("a split at %d: got %q, %v; want %q", at, got, err, want)
			}
		})
	}
}
