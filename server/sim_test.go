package server

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/server/servertest"
)

var (
	simRuns = flag.Int("sim-runs", 10, "simulated clusters of TestCompletionSimulated")
	simSeed = flag.Uint64("sim-seed", 0, "run only the simulation of this seed")
)

// TestCompletionSimulated runs whole servers in virtual time, with in-memory disks and a log
// without Raft. It injects delayed and lost responses, stalled streams, kills and power losses.
// Afterwards every record must be stored once, in identical files on all replicas.
func TestCompletionSimulated(t *testing.T) {
	t.Parallel()
	first, runs := uint64(1), testutil.Scale(min(*simRuns, 2), *simRuns)
	if *simSeed != 0 {
		first, runs = *simSeed, 1
	}
	for seed := first; seed < first+uint64(runs); seed++ {
		synctest.Test(t, func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Logf("reproduce with -sim-seed %d", seed)
				}
			}()
			simulate(t, rand.New(rand.NewPCG(seed, 1)))
		})
		if t.Failed() {
			return
		}
	}
}

func simulate(t *testing.T, rng *rand.Rand) {
	partitions, servers := 1+rng.IntN(2), 2+rng.IntN(2)
	log, stream, deep := newSimLog(servers), servertest.NewStream(partitions), &memStore{m: map[string][]byte{}}
	stream.RandomizeBatches(1 + rng.IntN(60))
	all := make([]*simServer, servers)
	for i := range all {
		all[i] = &simServer{cluster: cluster{t: t, id: simID(i), replica: &replicaStream{Stream: stream}}, deep: deep, mem: vfs.NewMem(),
			line: &simLine{simLog: log, rng: rand.New(rand.NewPCG(rng.Uint64(), 2))}}
		all[i].start()
	}
	more := fmt.Sprintf(`,"realtime.segment.flush.threshold.time":"%ds"`, 5+rng.IntN(60))
	log.makeTable(t, eventTable(servers, 50+rng.IntN(100), more))
	rows := 0
	for range 25 {
		n := rng.IntN(80)
		(&cluster{stream: stream}).add(uint32(rng.IntN(partitions)), rows, n)
		rows += n
		all[rng.IntN(servers)].disturb(rng)
		time.Sleep(time.Duration(rng.IntN(4000)) * time.Millisecond)
	}
	deep.down.Store(false)
	for _, s := range all {
		s.replica.held.Store(false)
		s.line.calm.Store(true)
	}
	// Let the servers converge. In virtual time, one long sleep is cheaper than polling.
	time.Sleep(time.Minute)
	clusters := make([]*cluster, servers)
	for i, s := range all {
		s.awaitEvents(rows)
		clusters[i] = &s.cluster
	}
	awaitSameFiles(t, clusters)
	clusters[0].checkContiguous()
	for _, s := range all {
		s.awaitEvents(rows)
	}
	for _, s := range all {
		s.srv.Close()
	}
}

// simServer is a server in a simulation, with a disk in memory.
type simServer struct {
	cluster
	line *simLine
	deep *memStore
	mem  *vfs.MemFS
}

func simID(i int) string { return fmt.Sprintf("Server_sim_%d", i) }

func (s *simServer) start() {
	s.t.Helper()
	s.disk = &killableDisk{FS: s.mem}
	srv, err := New(Config{
		Instance: &pb.Instance{Id: s.id, Role: pb.Role_ROLE_SERVER, Tags: []string{schema.DefaultTenant}},
		DataDir:  "data", FS: s.disk, Controller: s.line, DeepStore: s.deep, ScrubInterval: -1, Logger: quiet(),
		OpenSource: func(context.Context, *schema.StreamConfig, ingest.RetryFunc) (ingest.Source, []string, error) {
			return s.replica, nil, nil
		},
	})
	if err == nil {
		err = srv.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.srv = srv
}

// disturb injects or heals a random fault.
func (s *simServer) disturb(rng *rand.Rand) {
	switch rng.IntN(10) {
	case 0:
		s.srv.Close()
		s.start()
	case 1: // SIGKILL
		s.disk.dead.Store(true)
		s.srv.Close()
		s.start()
	case 2: // power loss
		s.disk.dead.Store(true)
		s.srv.Close()
		s.mem = s.mem.CrashClone()
		s.start()
	case 3:
		s.replica.held.Store(true)
	case 4, 5:
		s.replica.held.Store(false)
	case 6:
		s.deep.down.Store(!s.deep.down.Load())
	}
}

// simLog is a cluster log without Raft that applies each command immediately.
type simLog struct {
	api.Controller // left nil; embedded to supply the interface methods that servers never call

	mu      sync.Mutex
	st      *state.State
	events  []*pb.WatchEvent // events[i] has log index i+1
	changed chan struct{}
	servers []string
}

func newSimLog(servers int) *simLog {
	l := &simLog{st: state.New(), changed: make(chan struct{})}
	for i := range servers {
		l.servers = append(l.servers, simID(i))
	}
	if err := l.apply(&pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "sim"}}}, nil); err != nil {
		panic(err)
	}
	return l
}

func (l *simLog) apply(cmd *pb.Command, out proto.Message) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	cmd = proto.Clone(cmd).(*pb.Command)
	if cmd.TimeMicros == 0 {
		cmd.TimeMicros = time.Now().UnixMicro()
	}
	st, res := l.st.Apply(l.st.Index+1, cmd)
	l.st = st
	l.events = append(l.events, &pb.WatchEvent{Index: st.Index, Changes: res.Changes, ClusterId: st.ClusterID})
	close(l.changed)
	l.changed = make(chan struct{})
	if err := res.Err(); err != nil || out == nil {
		return err
	}
	return proto.Unmarshal(res.Response, out)
}

func (l *simLog) makeTable(t *testing.T, config []byte) {
	t.Helper()
	err := l.apply(&pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table: &pb.Table{Name: "events", Type: "REALTIME", Schema: clusterstate.MustParseSchema(eventSchema), ConfigJson: config},
	}}}, nil)
	if err != nil {
		t.Fatal(err)
	}
}

// simLine connects one server to the log. Calls are delayed, and may fail before or after they are
// applied.
type simLine struct {
	*simLog
	calm atomic.Bool
	lock sync.Mutex // guards rng
	rng  *rand.Rand
}

func (l *simLine) roll(n int) int {
	l.lock.Lock()
	defer l.lock.Unlock()
	return l.rng.IntN(n)
}

func (l *simLine) call(body *pb.Command, out proto.Message) error {
	time.Sleep(time.Duration(l.roll(20)) * time.Millisecond)
	fate := l.roll(10)
	if l.calm.Load() {
		fate = -1
	}
	if fate == 0 {
		return errLink
	}
	err := l.apply(body, out)
	time.Sleep(time.Duration(l.roll(20)) * time.Millisecond)
	if fate == 1 {
		return errLink
	}
	return err
}

func (l *simLine) Register(_ context.Context, r *pb.RegisterRequest) (*pb.RegisterResponse, error) {
	return &pb.RegisterResponse{}, l.call(&pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: r.Instance}}}, nil)
}

func (l *simLine) Heartbeat(context.Context, *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	return &pb.HeartbeatResponse{}, nil
}

func (l *simLine) ProposePartitions(_ context.Context, r *pb.ProposePartitionsRequest) (*pb.ApplyResponse, error) {
	p := &pb.ProposePartitions{Request: r}
	for _, x := range r.Partitions {
		p.Placements = append(p.Placements, &pb.Placement{Partition: x.Id, Replicas: l.servers})
	}
	return &pb.ApplyResponse{}, l.call(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: p}}, nil)
}

func (l *simLine) EndSegment(_ context.Context, r *pb.EndSegmentRequest) (*pb.EndSegmentResponse, error) {
	res := &pb.EndSegmentResponse{}
	return res, l.call(&pb.Command{TimeMicros: r.TimeMicros, Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: r}}}, res)
}

func (l *simLine) PublishSegment(_ context.Context, r *pb.PublishSegmentRequest) (*pb.SegmentResponse, error) {
	res := &pb.SegmentResponse{}
	err := l.call(&pb.Command{TimeMicros: r.TimeMicros, Body: &pb.Command_PublishSegment{PublishSegment: r}}, res)
	if err == nil && res.Segment.Crc != r.Crc {
		panic(fmt.Sprintf("%s built another file of %s", r.InstanceId, r.Segment))
	}
	return res, err
}

func (l *simLine) DurableSegment(_ context.Context, r *pb.DurableSegmentRequest) (*pb.SegmentResponse, error) {
	res := &pb.SegmentResponse{}
	return res, l.call(&pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: r}}, res)
}

func (l *simLine) ServeSegments(_ context.Context, r *pb.ServeSegmentsRequest) (*pb.ApplyResponse, error) {
	return &pb.ApplyResponse{}, l.call(&pb.Command{Body: &pb.Command_ServeSegments{
		ServeSegments: &pb.ServeSegments{InstanceId: r.InstanceId, On: r.On, Off: r.Off},
	}}, nil)
}

func (l *simLine) StopPartition(context.Context, *pb.StopPartitionRequest) (*pb.ApplyResponse, error) {
	return &pb.ApplyResponse{}, nil
}

func (l *simLine) LatestIndex(context.Context) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.st.Index, nil
}

func (l *simLine) Watch(ctx context.Context, r *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	at := r.FromIndex
	ev := &pb.WatchEvent{Index: at, ClusterId: "sim"}
	l.mu.Lock()
	if at == 0 {
		at = l.st.Index
		ev = &pb.WatchEvent{Index: at, ClusterId: "sim", Snapshot: true, SnapshotEnd: true}
		state.Interest{}.Entities(l.st, func(c *pb.Change) bool {
			ev.Changes = append(ev.Changes, c)
			return true
		})
	}
	l.mu.Unlock()
	if err := f(ev); err != nil {
		return err
	}
	for {
		l.mu.Lock()
		news, changed := l.events[at:], l.changed
		l.mu.Unlock()
		for _, ev := range news {
			if !l.calm.Load() && l.roll(4) == 0 && !retry.Sleep(ctx, time.Duration(l.roll(300))*time.Millisecond) {
				return ctx.Err()
			}
			if err := f(ev); err != nil {
				return err
			}
			at = ev.Index
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// memStore is a deep store in memory.
type memStore struct {
	objstore.Store // left nil; embedded to supply the interface methods that are never called
	down           atomic.Bool
	mu             sync.Mutex
	m              map[string][]byte
}

func (s *memStore) Put(_ context.Context, key string, r io.ReadSeeker, _ int64, _ ...objstore.PutOption) error {
	if s.down.Load() {
		return errLink
	}
	raw, err := io.ReadAll(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.m[key] = raw
	return err
}

func (s *memStore) Get(_ context.Context, key string) (io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	raw, ok := s.m[key]
	switch {
	case s.down.Load():
		return nil, errLink
	case !ok:
		return nil, objstore.ErrNotFound
	}
	return io.NopCloser(bytes.NewReader(raw)), nil
}

func (s *memStore) ClusterKey() string { return "" }

func (s *memStore) URI(key string) string { return key }

func (s *memStore) Key(uri string) (string, error) { return uri, nil }
