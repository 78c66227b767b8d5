package server

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/internal/vfs/vfstest"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/test/codecs"
)

func TestMain(m *testing.M) {
	// Tests mostly wait for fsync or the real clock, so run six at once regardless of the core
	// count.
	flag.Set("test.parallel", "6")
	codecs.Init()
	goleak.VerifyTestMain(m)
}

// cluster is a real controller and a server over a scripted stream and an in-memory network.
// Most tests run it under testutil.VirtualTime. A test that fails logs the state of the controller
// and of every running server.
type cluster struct {
	version uint32 // version of the last table definition that define created

	t        testing.TB
	dir      string
	ctl      *controller.Controller
	link     *link
	stream   *servertest.Stream
	deep     *flakyStore
	fs       vfs.FS               // the server's file system; nil means the operating system's
	disk     *killableDisk        // wraps fs
	monitor  *disk.Monitor        // Config.Disk; may be nil
	open     func() ingest.Source // opens the server's source; nil uses the stream field
	scrub    time.Duration        // Config.ScrubInterval; 0 means the default
	scrubAge time.Duration        // Config.ScrubAge; 0 means the default
	// openFor is like open, for a source that depends on the table.
	openFor func(*schema.StreamConfig) ingest.Source
	// opened receives the function by which the source reports the errors that it retries. It may be nil.
	opened func(ingest.RetryFunc)
	// diskUsed is the simulated disk usage, in GiB out of 100.
	diskUsed *atomic.Uint64
	// mappingsUsed is the simulated number of memory mappings, out of 100.
	mappingsUsed *atomic.Int64
	// stuckAfter sets Config.StuckAfter; 0 means the default.
	stuckAfter time.Duration
	tune       func(*Server) // called before Start; may be nil
	id         string
	hidden     bool           // other servers cannot reach this one
	replica    *replicaStream // this server's wrapper of the shared stream, or nil
	data       string         // the server's data directory
	grpc       net.Listener   // the controller's listener; unused until serveController
	srv        *Server
	disconnect func() // makes srv unreachable for other servers
	// shown simulates a broker's record of how many rows of each partition queries have already
	// seen, which provides monotonic reads. nil disables it.
	shown  map[uint32]uint64
	memory *resource.Pool // of the server; nil means unlimited
}

// gate is a read-write lock whose waiters let virtual time advance, unlike those of sync.RWMutex.
type gate struct {
	mu      sync.Mutex
	changed sync.Cond
	holders int // number of readers, or -1 for a writer
}

// change adds delta to holders as soon as allowed returns true.
func (g *gate) change(delta int, allowed func() bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed.L == nil {
		g.changed.L = &g.mu
	}
	for allowed != nil && !allowed() {
		g.changed.Wait()
	}
	g.holders += delta
	g.changed.Broadcast()
}

func (g *gate) Lock()    { g.change(-1, func() bool { return g.holders == 0 }) }
func (g *gate) Unlock()  { g.change(1, nil) }
func (g *gate) RLock()   { g.change(1, func() bool { return g.holders >= 0 }) }
func (g *gate) RUnlock() { g.change(-1, nil) }

// hold locks the gate until the returned function is called or the test ends, so that a test that
// fails in between can still close its servers.
func (g *gate) hold(t testing.TB) (release func()) {
	g.Lock()
	release = sync.OnceFunc(g.Unlock)
	context.AfterFunc(t.Context(), release)
	return release
}

// link is the controller as the server sees it, with scripted faults.
type link struct {
	*controller.Controller
	down atomic.Bool // makes every segment completion call fail
	// rejectServing makes ServeSegments fail, so that the server is never listed in Serving.
	rejectServing atomic.Bool
	// rejectRegistration makes Register fail.
	rejectRegistration atomic.Bool
	// rejectProposals makes Propose fail.
	rejectProposals atomic.Bool
	// commits, while held, makes Propose hang.
	commits gate
	// partitions, while held, makes ProposePartitions hang.
	partitions gate
	// lose is the number of EndSegment calls that are applied but return an error.
	lose atomic.Int32
	// frozen, if set, blocks EndSegment until it is closed.
	frozen atomic.Pointer[chan struct{}]
	// proposed captures the first EndSegment request since it was last set to nil.
	proposed atomic.Pointer[pb.EndSegmentRequest]
	// lag, while held, keeps cluster state updates from reaching the server.
	lag gate
	// cut, if set, decides whether a completion call fails before or after it is applied.
	cut atomic.Pointer[func() (before, after bool)]
	// loses, if set, decides whether a proposal's response is lost.
	loses atomic.Pointer[func() bool]

	indexCalls atomic.Int64 // calls of LatestIndex
}

func (l *link) Propose(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	if l.rejectProposals.Load() {
		return nil, errLink
	}
	l.commits.RLock()
	defer l.commits.RUnlock()
	res, err := l.Controller.Propose(ctx, cmd)
	if lost := l.loses.Load(); lost != nil && (*lost)() {
		return nil, errLink
	}
	return res, err
}

func (l *link) ProposePartitions(ctx context.Context, r *pb.ProposePartitionsRequest) (*pb.ApplyResponse, error) {
	l.partitions.RLock()
	defer l.partitions.RUnlock()
	return l.Controller.ProposePartitions(ctx, r)
}

func (l *link) Register(ctx context.Context, r *pb.RegisterRequest) (*pb.RegisterResponse, error) {
	if l.rejectRegistration.Load() {
		return nil, errLink
	}
	return l.Controller.Register(ctx, r)
}

func (l *link) ServeSegments(ctx context.Context, r *pb.ServeSegmentsRequest) (*pb.ApplyResponse, error) {
	if l.rejectServing.Load() {
		return nil, errLink
	}
	return l.Controller.ServeSegments(ctx, r)
}

func (l *link) LatestIndex(ctx context.Context) (uint64, error) {
	l.indexCalls.Add(1)
	return l.Controller.LatestIndex(ctx)
}

func (l *link) Watch(ctx context.Context, r *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	return l.Controller.Watch(ctx, r, func(ev *pb.WatchEvent) error {
		l.lag.RLock()
		defer l.lag.RUnlock()
		return f(ev)
	})
}

// complete makes a segment completion call, subject to the link's faults.
func complete[R any](l *link, call func() (R, error)) (R, error) {
	var none R
	var before, after bool
	if cut := l.cut.Load(); cut != nil {
		before, after = (*cut)()
	}
	if before || l.down.Load() {
		return none, errLink
	}
	res, err := call()
	if after {
		return none, errLink
	}
	return res, err
}

var errLink = errors.New("controller is away")

func (l *link) EndSegment(ctx context.Context, r *pb.EndSegmentRequest) (*pb.EndSegmentResponse, error) {
	l.proposed.CompareAndSwap(nil, r)
	if frozen := l.frozen.Load(); frozen != nil {
		<-*frozen
	}
	res, err := complete(l, func() (*pb.EndSegmentResponse, error) { return l.Controller.EndSegment(ctx, r) })
	if l.lose.Add(-1) >= 0 {
		return nil, errLink
	}
	return res, err
}

func (l *link) PublishSegment(ctx context.Context, r *pb.PublishSegmentRequest) (*pb.SegmentResponse, error) {
	return complete(l, func() (*pb.SegmentResponse, error) { return l.Controller.PublishSegment(ctx, r) })
}

func (l *link) DurableSegment(ctx context.Context, r *pb.DurableSegmentRequest) (*pb.SegmentResponse, error) {
	return complete(l, func() (*pb.SegmentResponse, error) { return l.Controller.DurableSegment(ctx, r) })
}

// flakyStore is a deep store with injectable outages.
type flakyStore struct {
	objstore.Store
	down        atomic.Bool // nothing can be written
	failReads   atomic.Bool // nothing can be read
	slow        gate        // blocks reads and writes while held
	puts        atomic.Int32
	gets, lists atomic.Int32
}

func (f *flakyStore) List(ctx context.Context, prefix string, each func(objstore.Info) error) error {
	f.lists.Add(1)
	return f.Store.List(ctx, prefix, each)
}

func (f *flakyStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	f.slow.RLock()
	defer f.slow.RUnlock()
	if f.failReads.Load() {
		return nil, errors.New("deep store is away")
	}
	f.gets.Add(1)
	return f.Store.Get(ctx, key)
}

func (f *flakyStore) GetRange(ctx context.Context, key string, off int64, p []byte) error {
	if f.failReads.Load() {
		return errors.New("deep store is away")
	}
	return f.Store.GetRange(ctx, key, off, p)
}

func (f *flakyStore) Put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...objstore.PutOption) error {
	if f.down.Load() {
		return errors.New("deep store is away")
	}
	f.slow.RLock()
	defer f.slow.RUnlock()
	f.puts.Add(1)
	return f.Store.Put(ctx, key, r, size, opts...)
}

const eventSchema = `{"schemaName":"events","dimensionFieldSpecs":[{"name":"user","dataType":"STRING"}],
 "metricFieldSpecs":[{"name":"n","dataType":"LONG"}]}`

func eventTable(replicas, rows int, more string) []byte {
	return fmt.Appendf(nil, `{"tableName":"events","tableType":"REALTIME","segmentsConfig":{"replication":"%d"},
 "tableIndexConfig":{"invertedIndexColumns":["user"],"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"events",
 "stream.kafka.broker.list":"none:1","stream.kafka.decoder.class.name":"json","stream.kafka.consumer.prop.auto.offset.reset":"smallest",
 "realtime.segment.flush.threshold.rows":"%d","realtime.segment.flush.threshold.time":"6h"%s}},"tenants":{},"metadata":{}}`, replicas, rows, more)
}

// newCluster starts a controller and a server, and creates the table "events".
func newCluster(t *testing.T, partitions, rows int, more string) *cluster {
	t.Helper()
	c := newController(t, partitions)
	c.start()
	// A segment that is opened first has no replica until the next rebalance, and then one that is not yet serving.
	eventually(t, "the server has registered", func() bool { return c.ctl.State().Instance(c.id) != nil })
	c.makeTable(1, rows, more)
	return c
}

// newController returns a cluster without a server and without a table.
func newController(t testing.TB, partitions int, options ...func(*cluster, *controller.Config)) *cluster {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir(), stream: servertest.NewStream(partitions), id: "Server_test_1"}
	c.diskUsed, c.mappingsUsed = new(atomic.Uint64), new(atomic.Int64)
	c.data, c.disk = filepath.Join(c.dir, "server"), &killableDisk{FS: vfs.OS}
	var ls [3]net.Listener
	for i := range ls {
		ls[i] = memnet.Listen()
		t.Cleanup(func() { ls[i].Close() })
	}
	uri := "file://" + filepath.Join(c.dir, "deep")
	store, err := objstore.Open(context.Background(), uri, objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	c.deep = &flakyStore{Store: store}
	cfg := controller.Config{ID: "Controller_test_1", HTTPListener: ls[0], GRPCListener: ls[1], RaftListener: ls[2],
		// WholeCommits is low so that most tests of temporal history also read commits whose full
		// records have left the cluster state.
		Dial: memnet.Dial, AdminPassword: "x", Secret: testSecret, Logger: quiet(), WholeCommits: 8, DeepStore: store, DeepStoreURI: uri,
		ScrubInterval: 5 * time.Second}
	for _, set := range options {
		set(c, &cfg)
	}
	ctl, err := controller.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := ctl.Start(context.Background()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(describeController(ctl))
		}
		ctl.Close()
	})
	c.ctl, c.link, c.grpc = ctl, &link{Controller: ctl}, ls[1]
	return c
}

// makeTable creates the events table.
func (c *cluster) makeTable(replicas, rows int, more string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	if _, err := c.ctl.EnsureTable(ctx, []byte(eventSchema), eventTable(replicas, rows, more)); err != nil {
		c.t.Fatal(err)
	}
}

// testSecret is the cluster secret.
const testSecret = "s3cret"

func quiet() *slog.Logger { return slog.New(slog.NewTextHandler(io.Discard, nil)) }

// start starts a server on the cluster's data directory.
func (c *cluster) start() {
	c.t.Helper()
	if err := c.tryStart(); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) tryStart() error {
	if c.fs != nil {
		c.disk.FS = c.fs
	}
	inst := &pb.Instance{Id: c.id, Role: pb.Role_ROLE_SERVER, Host: "test", Port: 1, Tags: []string{schema.DefaultTenant}, CommandVersion: cmdversion.Newest}
	l := memnet.Listen()
	if !c.hidden {
		inst.GrpcAddr = l.Addr().String()
	}
	var s *Server
	s, err := New(Config{
		Instance: inst, Memory: c.memory,
		DataDir: c.data, FS: c.disk, Disk: c.monitor, Controller: c.link, DeepStore: c.deep, Dial: memnet.Dial,
		OpenSource: func(_ context.Context, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (ingest.Source, []string, error) {
			if c.opened != nil {
				c.opened(onRetry)
			}
			if c.openFor != nil {
				return c.openFor(cfg), nil, nil
			}
			if c.open != nil {
				return c.open(), nil, nil
			}
			return c.stream, nil, nil
		},
		StuckAfter: c.stuckAfter, ScrubInterval: c.scrub, ScrubAge: c.scrubAge, ScrubBytes: 1 << 30,
		DiskBytes:         func(string) (used, total uint64) { return c.diskUsed.Load() << 30, 100 << 30 },
		Mappings:          func() (used, limit int64) { return c.mappingsUsed.Load() + int64(len(s.segments.Opened())), 100 },
		DiscoveryInterval: 50 * time.Millisecond, HeartbeatInterval: 50 * time.Millisecond, Secret: testSecret, Logger: quiet(),
	})
	if err != nil {
		l.Close()
		return err
	}
	c.serve(l, s)
	if c.tune != nil {
		c.tune(s)
	}
	if err := s.Start(); err != nil {
		return err
	}
	srvMu.Lock()
	c.srv = s
	srvMu.Unlock()
	c.t.Cleanup(func() {
		if c.t.Failed() && s.env.Ctx.Err() == nil {
			c.t.Log(describeServer(s))
		}
		s.Close()
	})
	return nil
}

// restart closes the server without draining it, and starts it again.
func (c *cluster) restart() {
	c.t.Helper()
	c.srv.Close()
	c.start()
}

// loseRecords creates a gap in partition 0. While the server is down, it produces offsets [100,
// 200) and expires everything before offset 150. It then restarts the server.
func (c *cluster) loseRecords() {
	c.t.Helper()
	c.srv.Close()
	c.add(0, 100, 100)
	c.stream.Trim(0, 150)
	c.start()
}

// kill stops the server like SIGKILL, by failing all disk writes while the server closes.
func (c *cluster) kill() {
	c.t.Helper()
	c.disk.dead.Store(true)
	c.srv.Close()
	c.disk.dead.Store(false)
}

// killableDisk fails all writes while dead is set.
type killableDisk struct {
	vfs.FS
	dead atomic.Bool
	// left counts down the operations until the disk dies; 0 means never.
	left atomic.Int64
}

func (d *killableDisk) fault() error {
	if d.left.Load() > 0 && d.left.Add(-1) == 0 {
		d.dead.Store(true)
	}
	if d.dead.Load() {
		return vfstest.ErrInjected
	}
	return nil
}

func (d *killableDisk) file(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return killableFile{f, d}, nil
}

func (d *killableDisk) Create(name string) (vfs.File, error) {
	if err := d.fault(); err != nil {
		return nil, err
	}
	return d.file(d.FS.Create(name))
}

func (d *killableDisk) OpenReadWrite(name string) (vfs.File, error) {
	if err := d.fault(); err != nil {
		return nil, err
	}
	return d.file(d.FS.OpenReadWrite(name))
}

func (d *killableDisk) Rename(from, to string) error {
	return d.unlessDead(func() error { return d.FS.Rename(from, to) })
}

func (d *killableDisk) Remove(name string) error {
	return d.unlessDead(func() error { return d.FS.Remove(name) })
}

func (d *killableDisk) RemoveAll(name string) error {
	return d.unlessDead(func() error { return d.FS.RemoveAll(name) })
}

func (d *killableDisk) unlessDead(f func() error) error {
	if err := d.fault(); err != nil {
		return err
	}
	return f()
}

type killableFile struct {
	vfs.File
	disk *killableDisk
}

func (f killableFile) Write(p []byte) (int, error) {
	if err := f.disk.fault(); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

func (f killableFile) Sync() error { return f.disk.unlessDead(f.File.Sync) }

// add appends n events to a partition, numbered from from.
func (c *cluster) add(part uint32, from, n int) {
	recs := make([]string, n)
	for i := range recs {
		recs[i] = fmt.Sprintf(`{"user":"u%d","n":%d}`, (from+i)%7, from+i)
	}
	c.stream.Add(part, recs...)
}

// total queries count(*) and sum(n) over all segments.
func (c *cluster) total() (count, sum int64, err error) { return c.totalOf(c.srv.View().State()) }

// totalOf is like total, for a broker with the given state.
func (c *cluster) totalOf(st *clusterview.State) (count, sum int64, err error) {
	if !st.Synced {
		return 0, 0, &segstore.MissingError{Reason: "the state is not known yet"}
	}
	t := st.TableByName("events")
	if t == nil || t.Def == nil { // a broker would fail the query; it would not return 0
		return 0, 0, &segstore.MissingError{Reason: "the table is not known yet"}
	}
	var names, consuming []string
	for name, seg := range t.Segments {
		if !clusterstate.Visible(seg) {
			continue
		}
		names = append(names, name)
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			consuming = append(consuming, name)
		}
	}
	countSpec, _, err := agg.Resolve("count", nil, false, fn.Postgres)
	if err != nil {
		return 0, 0, err
	}
	maxSpec, _, err := agg.Resolve("sum", []schema.Type{schema.Int64}, false, fn.Pinot)
	if err != nil {
		return 0, 0, err
	}
	f := t.Def.Schema.Fields[t.Def.Schema.Index("n")]
	col := &plan.ColRef{Index: 0, Name: "n", Typ: f.Type}
	args := []plan.Expr{col}
	if maxSpec.Args[0] != f.Type {
		args = []plan.Expr{&plan.Cast{Arg: col, Typ: maxSpec.Args[0]}}
	}
	leaf := &plan.Leaf{Table: t.Def, Cols: []plan.LeafCol{{ID: f.ID, Name: "n", Type: f.Type}}, Aggregate: true, Limit: -1,
		Aggs: []plan.AggCall{{Spec: countSpec}, {Spec: maxSpec, Args: args}}}
	frag := &plan.Fragment{Leaf: leaf, Segments: names, Consuming: consuming}
	for part, seq := range c.shown {
		frag.ReadWatermarks = append(frag.ReadWatermarks, plan.SnapshotMark{Partition: part, Seq: seq})
	}
	cost, err := c.srv.Execute(context.Background(), "test", frag, func(b *column.Batch) error {
		acc := countSpec.New()
		acc.Grow(1)
		states := len(countSpec.StateTypes())
		if err := acc.Merge(nil, b.N, b.Cols[:states]); err != nil {
			return err
		}
		out := column.New(countSpec.ResultType(), 1)
		if err := acc.Final(0, 1, out); err != nil {
			return err
		}
		count = out.Int64s[0]
		acc = maxSpec.New()
		acc.Grow(1)
		if err := acc.Merge(nil, b.N, b.Cols[states:]); err != nil {
			return err
		}
		res := column.New(maxSpec.ResultType(), 1)
		if err := acc.Final(0, 1, res); err != nil {
			return err
		}
		sum = int64(res.Value(0).F)
		return nil
	})
	for _, m := range cost.ReadWatermarks {
		c.shown[m.Partition] = max(c.shown[m.Partition], m.Rows)
	}
	return count, sum, err
}

// eventually waits until ok is true. The cluster logs its state if the wait times out.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if !ok() {
			return errors.New("waiting for: " + what)
		}
		return nil
	})
}

// describeController lists the health, the instances and the segments of a controller.
func describeController(ctl *controller.Controller) string {
	var b strings.Builder
	st := ctl.State()
	health, ready := ctl.Health()
	fmt.Fprintf(&b, "controller at index %d: ready %t, health %q", st.Index, ready, health)
	for in := range st.Instances() {
		fmt.Fprintf(&b, "\n  instance %s at %s: starting %t", in.Id, in.GrpcAddr, in.Starting)
	}
	for seg := range st.Segments() {
		fmt.Fprintf(&b, "\n  segment %s: %s, offsets [%s, %s), %d rows, replicas %v, serving %v, leaving %v",
			seg.Name, seg.Status, seg.StartOffsetText, seg.EndOffsetText, seg.Rows, seg.Replicas, seg.Serving, seg.Leaving)
	}
	return b.String()
}

// allReports returns the segment reports that a complete heartbeat would carry now, by name.
func (s *Server) allReports() []*pb.SegmentReport {
	s.updateReports()
	s.reports.mu.Lock()
	defer s.reports.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.reports.current), func(a, b *pb.SegmentReport) int { return strings.Compare(a.Name, b.Name) })
}

// describeServer lists the health, the local segments and the consumers of a server.
func describeServer(s *Server) string {
	var b strings.Builder
	heartbeat := s.heartbeat()
	fmt.Fprintf(&b, "%s at index %d: health %q", s.env.Instance.Id, s.View().State().Index, heartbeat.Health)
	for _, seg := range s.allReports() {
		fmt.Fprintf(&b, "\n  segment %v, task running %t", seg, s.env.Tasks.Busy(seg.Name))
	}
	for _, consumer := range heartbeat.Consumers {
		fmt.Fprintf(&b, "\n  consumer %v", consumer)
	}
	return b.String()
}

// awaitEvents waits until the table has at least n rows, and checks that they are exactly the
// events 0..n-1.
func (c *cluster) awaitEvents(n int) {
	c.t.Helper()
	var count, sum int64
	testutil.Eventually(c.t, func() (err error) {
		if count, sum, err = c.total(); err != nil || count < int64(n) {
			return errors.Join(fmt.Errorf("%s returns %d of %d rows", c.id, count, n), err)
		}
		return nil
	})
	if want := int64(n) * int64(n-1) / 2; count != int64(n) || sum != want {
		c.t.Fatalf("count %d, sum %d; want %d, %d", count, sum, n, want)
	}
}

// segments returns the segments that have the given status.
func (c *cluster) segments(status pb.SegmentStatus) []*pb.Segment {
	var out []*pb.Segment
	for _, t := range c.srv.View().State().Tables {
		for _, s := range t.Sorted() {
			if s.Status == status {
				out = append(out, s)
			}
		}
	}
	return out
}

// awaitDurableRows waits until durable segments have at least n rows.
func (c *cluster) awaitDurableRows(n int) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%d rows in durable segments", n), func() bool {
		rows := uint64(0)
		for _, seg := range c.segments(pb.SegmentStatus_SEGMENT_DURABLE) {
			rows += seg.Rows
		}
		return rows >= uint64(n)
	})
}

// awaitDurable waits for at least n durable segments.
func (c *cluster) awaitDurable(n int) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%d durable segments", n), func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)) >= n })
}

// srvMu orders a restart with the background goroutines of a broker, which read cluster.srv. It is not a
// field of cluster, because tests copy clusters.
var srvMu sync.Mutex
