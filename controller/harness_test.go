package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/test/codecs"
)

func TestMain(m *testing.M) {
	codecs.Init()
	goleak.VerifyTestMain(m)
}

const (
	testSchema = `{"schemaName":"events","dimensionFieldSpecs":[{"name":"user","dataType":"STRING"}],
 "metricFieldSpecs":[{"name":"price","dataType":"INT"}],
 "dateTimeFieldSpecs":[{"name":"ts","dataType":"TIMESTAMP","format":"TIMESTAMP","granularity":"1:MILLISECONDS"}]}`
	testTable = `{"tableName":"events","tableType":"REALTIME",
 "segmentsConfig":{"timeColumnName":"ts","replication":"1"},
 "tableIndexConfig":{"loadMode":"MMAP","invertedIndexColumns":["user"],"streamConfigs":{"streamType":"kafka",
 "stream.kafka.topic.name":"events","stream.kafka.broker.list":"localhost:9092"}}}`
)

// testNode is a controller on an in-memory network. Most tests run it under testutil.VirtualTime.
// A test that fails logs the state of every running node.
type testNode struct {
	*Controller
	id      string
	cfg     Config
	raftL   net.Listener
	grpcL   net.Listener
	server  *grpc.Server
	http    *httptest.Server
	stopped bool
}

// serveHTTP serves a handler on an in-memory listener. The server's Client can reach it.
func serveHTTP(l net.Listener, handler http.Handler) *httptest.Server {
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: handler}}
	s.Start()
	s.Client().Transport.(*http.Transport).DialContext = memnet.DialContext
	return s
}

// newDeepStore returns an empty deep store in a temporary directory.
func newDeepStore(t *testing.T) objstore.Store {
	t.Helper()
	store, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// start serves a controller until the test ends.
func start(t *testing.T, cfg Config) *testNode {
	t.Helper()
	if cfg.Secret == "" {
		cfg.Secret = "test"
	}
	if cfg.DeepStore == nil {
		cfg.DeepStore = newDeepStore(t)
	}
	n := &testNode{id: cfg.ID, cfg: cfg, raftL: cfg.RaftListener, grpcL: cfg.GRPCListener}
	if n.raftL == nil {
		n.raftL = memnet.Listen()
	}
	if n.grpcL == nil {
		n.grpcL = memnet.Listen()
	}
	cfg.Dial = memnet.Dial
	cfg.RaftListener, cfg.GRPCListener, cfg.HTTPListener = n.raftL, n.grpcL, memnet.Listen()
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(context.Background()); err != nil {
		t.Fatal(err)
	}
	n.Controller = c
	n.http = serveHTTP(cfg.HTTPListener, c.Handler())
	n.server = grpc.NewServer(api.ServerOptions(cfg.Secret)...)
	c.RegisterGRPC(n.server)
	go n.server.Serve(n.grpcL)
	t.Cleanup(func() {
		if t.Failed() && !n.stopped {
			t.Log(n.describe())
		}
		n.stop()
	})
	return n
}

// describe lists the Raft status of a node and the parts of its state that tests wait for.
func (n *testNode) describe() string {
	var b strings.Builder
	st := n.State()
	health, ready := n.Health()
	fmt.Fprintf(&b, "%s: ready %t, health %q, leader %q, raft %+v, members %+v", n.Controller.cfg.ID, ready, health,
		n.cluster.Node.Leader(), n.cluster.Node.Stats(), n.cluster.Node.Members())
	for in := range st.Instances() {
		fmt.Fprintf(&b, "\n  instance %s: tags %v, last heartbeat %v ago", in.Id, in.Tags, n.liveness.Leases.SinceHeartbeat(in.Id))
	}
	for seg := range st.Segments() {
		fmt.Fprintf(&b, "\n  segment %s: %s, %d rows, replicas %v, serving %v, leaving %v",
			seg.Name, seg.Status, seg.Rows, seg.Replicas, seg.Serving, seg.Leaving)
	}
	for job := range st.Jobs() {
		fmt.Fprintf(&b, "\n  job %s: %s, %d of %d done, error %q", job.Id, job.Status, job.Done, job.Total, job.Error)
	}
	for load := range st.Loads() {
		fmt.Fprintf(&b, "\n  load %d: %s, job %d, worker %q, built %t", load.Id, load.Status, load.Job, load.Worker, load.Built)
	}
	return b.String()
}

// stop shuts a node down abruptly, to simulate a crash.
func (n *testNode) stop() {
	if n.stopped {
		return
	}
	n.stopped = true
	n.server.Stop()
	n.http.Close()
	n.Controller.Close()
}

func ready(t *testing.T, nodes ...*testNode) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	for _, n := range nodes {
		if err := n.WaitReady(ctx); err != nil {
			t.Fatalf("%s is not ready: %v", n.cfg.ID, err)
		}
	}
}

// startSingleNode starts a single controller in demo mode and waits for it.
func startSingleNode(t *testing.T, change func(*Config)) *testNode {
	t.Helper()
	cfg := Config{Demo: true, Version: "test"}
	if change != nil {
		change(&cfg)
	}
	n := start(t, cfg)
	ready(t, n)
	return n
}

// eventually waits until ok is true. The nodes log their state if the wait times out.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if !ok() {
			return errors.New("waiting for: " + what)
		}
		return nil
	})
}

// call sends a request and returns status and body.
func (n *testNode) call(t *testing.T, method, path, body string, change ...func(*http.Request)) (int, string) {
	t.Helper()
	req, err := http.NewRequest(method, n.http.URL+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range change {
		f(req)
	}
	res, err := n.http.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(b)
}

// get decodes the response to a request that must succeed.
func (n *testNode) get(t *testing.T, path string, out any) {
	t.Helper()
	status, body := n.call(t, "GET", path, "")
	if status != 200 {
		t.Fatalf("GET %s: %d %s", path, status, body)
	}
	if err := json.Unmarshal([]byte(body), out); err != nil {
		t.Fatalf("GET %s: %v in %s", path, err, body)
	}
}

func (n *testNode) createTable(t *testing.T) *pb.Table {
	t.Helper()
	if _, err := n.EnsureTable(context.Background(), []byte(testSchema), []byte(testTable)); err != nil {
		t.Fatal(err)
	}
	return n.State().TableByName("events")
}

func serverInstance(id string, port uint32) *pb.Instance {
	return &pb.Instance{Id: id, Role: pb.Role_ROLE_SERVER, Host: "127.0.0.1", Port: port}
}

func register(t *testing.T, c api.Controller, in *pb.Instance) {
	t.Helper()
	if _, err := c.Register(context.Background(), &pb.RegisterRequest{Instance: in}); err != nil {
		t.Fatal(err)
	}
	beat(t, c, in.Id)
}

func beat(t *testing.T, c api.Controller, id string) {
	t.Helper()
	if _, err := c.Heartbeat(context.Background(), &pb.HeartbeatRequest{InstanceId: id}); err != nil {
		t.Fatal(err)
	}
}

func offset(n int) []byte { return fmt.Appendf(nil, "%08d", n) }

func propose(t *testing.T, c api.Controller, table uint32, ids ...uint32) {
	t.Helper()
	r := &pb.ProposePartitionsRequest{TableId: table}
	for _, id := range ids {
		r.Partitions = append(r.Partitions, &pb.Partition{Id: id, Name: fmt.Sprint(id), StartOffset: offset(0), StartOffsetText: "0"})
	}
	if _, err := c.ProposePartitions(context.Background(), r); err != nil {
		t.Fatal(err)
	}
}

// consuming returns the consuming segment of a partition.
func consuming(n *testNode, table, partition uint32) *pb.Segment {
	for s := range n.State().PartitionSegments(table, partition) {
		if s.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			return s
		}
	}
	return nil
}
