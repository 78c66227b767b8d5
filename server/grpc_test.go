package server

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/query/stats"
)

// dialGRPC connects to an in-memory listener without the cluster secret.
func dialGRPC(l net.Listener) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+l.Addr().String(), api.DialOptions("", api.WithDialer(memnet.Dial))...)
}

// client serves the cluster's server over gRPC and connects to it.
func (c *cluster) client() pb.ServerClient {
	c.t.Helper()
	l := memnet.Listen()
	g := grpc.NewServer()
	c.srv.RegisterGRPC(g)
	done := make(chan struct{})
	go func() { defer close(done); g.Serve(l) }()
	conn, err := dialGRPC(l)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close(); g.Stop(); <-done })
	return pb.NewServerClient(conn)
}

// leaf returns a plan that reads column n of the table "events", and the names of the table's
// segments.
func (c *cluster) leaf() (*plan.Leaf, []string) {
	tab := c.srv.View().State().TableByName("events")
	f := tab.Def.Schema.Fields[tab.Def.Schema.Index("n")]
	leaf := &plan.Leaf{Table: tab.Def, Cols: []plan.LeafCol{{ID: f.ID, Name: f.Name, Type: f.Type}}, Limit: -1,
		Output: []plan.Expr{&plan.ColRef{Index: 0, Name: f.Name, Typ: f.Type}}}
	var names []string
	for name := range tab.Segments {
		names = append(names, name)
	}
	return leaf, names
}

// wireResult is a fragment's result as received over gRPC.
type wireResult struct {
	chunks int
	rows   int
	stats  *stats.Leaf
	err    *pb.QueryError
}

func executeOverGRPC(ctx context.Context, client pb.ServerClient, r *pb.QueryRequest) (a wireResult, err error) {
	stream, err := client.Execute(ctx, r)
	if err != nil {
		return a, err
	}
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return a, nil
		}
		if err != nil {
			return a, err
		}
		a.chunks++
		switch {
		case chunk.Error != nil:
			a.err = chunk.Error
		case chunk.Stats != nil:
			a.stats = &stats.Leaf{}
			if err := json.Unmarshal(chunk.Stats, a.stats); err != nil {
				return a, err
			}
		}
		if chunk.Batch != nil {
			b, err := batchcodec.Decode(chunk.Batch)
			if err != nil {
				return a, err
			}
			a.rows += b.N
		}
	}
}

func TestQueryService(t *testing.T) { testutil.VirtualTime(t, testQueryService) }

func testQueryService(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 250)
	c.awaitEvents(250)
	client := c.client()
	leaf, names := c.leaf()
	request := func(f *plan.Fragment) *pb.QueryRequest {
		t.Helper()
		raw, err := fragcodec.Encode(f)
		if err != nil {
			t.Fatal(err)
		}
		return &pb.QueryRequest{ProtocolVersion: api.ProtocolVersion, QueryId: "q", Fragment: raw}
	}
	ask := func(f *plan.Fragment) wireResult {
		t.Helper()
		a, err := executeOverGRPC(t.Context(), client, request(f))
		if err != nil {
			t.Fatal(err)
		}
		return a
	}

	if a := ask(&plan.Fragment{Leaf: leaf, Segments: names, Consuming: names}); a.rows != 250 || a.err != nil || a.stats == nil || a.stats.TotalDocs != 250 {
		t.Errorf("answer %+v", a)
	}
	a := ask(&plan.Fragment{Leaf: leaf, Segments: append(slices.Clone(names), "events__0__99__x"), Consuming: names})
	if a.rows != 0 || a.stats != nil || a.err == nil || !slices.Equal(a.err.MissingSegments, []string{"events__0__99__x"}) {
		t.Errorf("response with a missing segment: %+v", a)
	}
	if a := ask(&plan.Fragment{
		Leaf:      leaf,
		Segments:  names,
		Consuming: names,
		Snapshot:  []plan.SnapshotMark{{Partition: 0, Seq: 120}},
	}); a.rows != 120 || a.err != nil {
		t.Errorf("response at a snapshot: %+v", a)
	}
	groups := *leaf
	groups.Aggregate, groups.GroupBy, groups.Output = true, leaf.Output, nil
	if a := ask(&plan.Fragment{Leaf: &groups, Segments: names, Consuming: names}); a.rows != 250 || a.stats == nil || a.chunks != 1 {
		t.Errorf("a small aggregation must take one message: %+v", a)
	}
	other := *leaf
	other.Table = &schema.Table{ID: 99, Name: "other"}
	if a := ask(&plan.Fragment{Leaf: &other, Segments: names, Consuming: names}); a.err.GetSqlstate() != sqlerr.UndefinedTable {
		t.Errorf("response for an unknown table: %+v", a)
	}

	refused := func(r *pb.QueryRequest, want codes.Code) {
		t.Helper()
		if _, err := executeOverGRPC(t.Context(), client, r); status.Code(err) != want {
			t.Errorf("error %v, want %v", err, want)
		}
	}
	newer := request(&plan.Fragment{Leaf: leaf, Segments: names, Consuming: names})
	newer.ProtocolVersion++
	refused(newer, codes.FailedPrecondition)
	refused(&pb.QueryRequest{ProtocolVersion: api.ProtocolVersion, Fragment: []byte("x")}, codes.InvalidArgument)

	if _, err := client.SystemTable(t.Context(), &pb.SystemTableRequest{
		ProtocolVersion: api.ProtocolVersion,
		Table:           "nothing",
	}); status.Code(err) != codes.NotFound {
		t.Errorf("error %v", err)
	}
	res, err := client.SystemTable(t.Context(), &pb.SystemTableRequest{ProtocolVersion: api.ProtocolVersion, Table: clusterstate.SystemConsumers})
	if err != nil {
		t.Fatal(err)
	}
	if b, err := batchcodec.Decode(res.Batch); err != nil || b.N != 1 || string(b.Cols[0].Bytes(0)) != "events" {
		t.Errorf("consumers %v, %v", b, err)
	}
}

func TestSystemTableErrorKeepsItsSQLState(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1, func(s *Server) { s.env.Memory = resource.NewPool(1 << 20) })
		f.exec("CREATE TABLE fed (doc jsonb) WITH (replication = 3)")
		f.exec("INSERT INTO fed SELECT jsonb_object_agg(lpad(i::text, 250, 'k'), 1) FROM generate_series(1, 999) i")
		time.Sleep(time.Minute) // every replica has the row
		if _, err := rowsText(f.conn, "SELECT count(*) FROM system.json_paths"); err == nil || !strings.Contains(err.Error(), "SQLSTATE 53200") {
			t.Errorf("got %v, want SQLSTATE 53200", err)
		}
		request := &pb.SystemTableRequest{ProtocolVersion: api.ProtocolVersion, Table: clusterstate.SystemJSONPaths}
		for _, seg := range f.first.srv.View().State().TableByName("fed").Sorted() {
			request.Args = append(request.Args, seg.Name)
		}
		_, err := f.first.client().SystemTable(t.Context(), request)
		if details := status.Convert(err).Details(); len(details) != 1 || details[0].(*pb.QueryError).Sqlstate != sqlerr.OutOfMemory {
			t.Errorf("the gRPC error %v has the details %v, want SQLSTATE 53200", err, details)
		}
	})
}

// A fragment stops on a timeout, a cancellation, or a client disconnect.
func TestFragmentsEnd(t *testing.T) { testutil.VirtualTime(t, testFragmentsEnd) }

func testFragmentsEnd(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 10)
	c.awaitEvents(10)
	c.srv.env.WaitForSegments = time.Hour
	client := c.client()
	leaf, _ := c.leaf()
	ask := func(ctx context.Context, timeout time.Duration) (wireResult, error) {
		t.Helper()
		// The segment never comes, so the fragment waits for it.
		raw, err := fragcodec.Encode(&plan.Fragment{Leaf: leaf, Segments: []string{"x"}, TimeoutMicros: timeout.Microseconds()})
		if err != nil {
			t.Fatal(err)
		}
		return executeOverGRPC(ctx, client, &pb.QueryRequest{ProtocolVersion: api.ProtocolVersion, QueryId: "long", Fragment: raw})
	}
	f := func(name, want string, run func() (wireResult, error)) {
		t.Helper()
		a, err := run()
		if err != nil || a.err.GetSqlstate() != want {
			t.Errorf("%s: %+v, %v", name, a, err)
		}
		if n := c.srv.fragments.Running(); n != 0 {
			t.Errorf("%s: %d fragments still run", name, n)
		}
	}
	f("timeout", sqlerr.QueryCanceled, func() (wireResult, error) { return ask(t.Context(), 20*time.Millisecond) })
	f("cancel", sqlerr.QueryCanceled, func() (wireResult, error) {
		go func() {
			for found := false; !found && t.Context().Err() == nil; time.Sleep(time.Millisecond) {
				res, err := client.Cancel(context.Background(), &pb.CancelRequest{QueryId: "long"})
				found = err == nil && res.Found
			}
		}()
		return ask(t.Context(), time.Minute)
	})
	// A deadline would also reach the server, whose answer could then arrive before the disconnect.
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(50*time.Millisecond, cancel)
	if _, err := ask(ctx, time.Minute); err == nil {
		t.Error("no error after the client disconnected")
	}
	eventually(t, "the fragment ends with its client", func() bool { return c.srv.fragments.Running() == 0 })
}

// chunkCounter is a stream that counts and discards its chunks.
type chunkCounter struct {
	grpc.ServerStream
	chunks int
}

func (c *chunkCounter) Send(*pb.QueryChunk) error {
	c.chunks++
	return nil
}

// The stream of ReadBucket cannot be abandoned.
func TestPlainResultStreamSendsLargeResults(t *testing.T) {
	out := &chunkCounter{}
	rows := &resultStream{ServerStreamingServer: out}
	for i := range 3 {
		if err := rows.Send(&pb.QueryChunk{Batch: make([]byte, bufferedBytes)}); err != nil || out.chunks != i+1 {
			t.Fatalf("sent %d of %d chunks: %v", out.chunks, i+1, err)
		}
	}
}

func TestLargeMessagesReserveMemory(t *testing.T) {
	testutil.VirtualTime(t, testLargeMessagesReserveMemory)
}

func testLargeMessagesReserveMemory(t *testing.T) {
	c := newController(t, 1)
	c.memory = resource.NewPool(1 << 20)
	c.start()
	value := column.TextValue(strings.Repeat("x", 2<<20))
	raw, err := fragcodec.Encode(&plan.Fragment{Leaf: &plan.Leaf{Table: &schema.Table{}, Output: []plan.Expr{&plan.Const{Value: value}}}})
	if err != nil {
		t.Fatal(err)
	}
	res, err := executeOverGRPC(t.Context(), c.client(), &pb.QueryRequest{ProtocolVersion: api.ProtocolVersion, Fragment: raw})
	if err != nil || res.err.GetSqlstate() != sqlerr.OutOfMemory {
		t.Errorf("a fragment that exceeds the pool: got %v, %v", res.err, err)
	}
	var tracked int64
	rows := &resultStream{ServerStreamingServer: &chunkCounter{}, track: func(bytes int64) *resource.Account {
		tracked = bytes
		return c.memory.Track(context.Background(), "", bytes, nil)
	}}
	// Sending must not fail, because an aggregation sends its groups when it has run out of memory.
	if err := rows.put(&column.Batch{N: 1, Cols: []*column.Vector{column.NewConst(value, 1)}}); err != nil || tracked < int64(2*len(value.B)) {
		t.Errorf("a batch that exceeds the pool: %d bytes were charged, error %v", tracked, err)
	}
	if n := c.memory.Used(); n != 0 {
		t.Errorf("%d bytes remain reserved", n)
	}
}
