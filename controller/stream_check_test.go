package controller

import (
	"context"
	"net"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/httpapi/tableapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// fakeStreamChecker is a server that implements only CheckStream.
type fakeStreamChecker struct {
	pb.UnimplementedServerServer
	answer *pb.CheckStreamResponse
}

func (s *fakeStreamChecker) CheckStream(context.Context, *pb.CheckStreamRequest) (*pb.CheckStreamResponse, error) {
	return s.answer, nil
}

// TestStreamIsCheckedByAServer checks that the controller has a server test a table's stream
// connection, and passes on the resulting errors and warnings.
func TestStreamIsCheckedByAServer(t *testing.T) {
	testutil.VirtualTime(t, testStreamIsCheckedByAServer)
}

func testStreamIsCheckedByAServer(t *testing.T) {
	n := startSingleNode(t, nil)
	l := memnet.Listen()
	s := &fakeStreamChecker{}
	g := grpc.NewServer(api.ServerOptions(n.cfg.Secret)...)
	pb.RegisterServerServer(g, s)
	go g.Serve(l)
	t.Cleanup(g.Stop)
	config := `{"tableName":"events","tableType":"REALTIME","segmentsConfig":{"replication":"1"},"tenants":{},"metadata":{},
"tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"x","stream.kafka.broker.list":"b:1"}}}`
	if code, body := n.call(t, "POST", "/schemas", `{"schemaName":"events","dimensionFieldSpecs":[{"name":"a","dataType":"STRING"}]}`); code != 200 {
		t.Fatal(body)
	}
	f := func(path string, answer *pb.CheckStreamResponse, code int, want string) {
		t.Helper()
		s.answer = answer
		if got, body := n.call(t, "POST", path, config); got != code || !strings.Contains(body, want) {
			t.Errorf("%s: %d %s, want %d with %q", path, got, body, code, want)
		}
	}
	f("/tables/validate", nil, 200, "the stream was not checked: no server is available")
	in := serverInstance("Server_a_1", 1)
	in.GrpcAddr = l.Addr().(*net.TCPAddr).String()
	register(t, n, in)
	beat(t, n, in.Id)
	bad := &pb.CheckStreamResponse{Error: "no Kafka broker is reachable"}
	checkSuggestedStream(t, n, s, bad)
	f("/tables/validate", bad, 400, "no Kafka broker is reachable")
	f("/tables", bad, 400, "validationTypesToSkip=STREAM")
	f("/tables", &pb.CheckStreamResponse{Warnings: []string{"the topic does not exist yet"}}, 200, "the topic does not exist yet")
	if code, body := n.call(t, "DELETE", "/tables/events", ""); code != 200 {
		t.Fatal(body)
	}
	f("/tables?validationTypesToSkip=STREAM", bad, 200, "successfully added")
	if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{
		InstanceId: in.Id,
		Health:     map[string]string{"stream events": "no Kafka broker is reachable"},
	}); err != nil {
		t.Fatal(err)
	}
	if _, body := n.call(t, "GET", "/health", ""); body != "OK\ntable events: Server_a_1 cannot read the stream: no Kafka broker is reachable" {
		t.Errorf("health %q", body)
	}
}

// checkSuggestedStream requests a table suggestion for sampled records.
func checkSuggestedStream(t *testing.T, n *testNode, s *fakeStreamChecker, bad *pb.CheckStreamResponse) {
	n.Controller.cfg.DataDir = t.TempDir()
	n.Controller.cfg.Suggest = func(_ context.Context, table, path string, stream map[string]string) (*tableapi.Suggestion, error) {
		text, err := os.ReadFile(path)
		return &tableapi.Suggestion{Schema: jsondoc.Encode(string(text)), Config: jsondoc.Encode(stream), Notes: []string{table}}, err
	}
	// Rebuild the handlers, because they hold a copy of the config.
	n.http.Config.Handler = n.newHandler()
	const kafka = `{"table":"x","streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"x","stream.kafka.broker.list":"b:1"}}`
	f := func(body string, answer *pb.CheckStreamResponse, code int, want string) {
		t.Helper()
		s.answer = answer
		if got, text := n.call(t, "POST", "/v1/suggest/stream", body); got != code || !strings.Contains(text, want) {
			t.Errorf("%s: %d %s, want %d with %q", body, got, text, code, want)
		}
	}
	f(kafka, &pb.CheckStreamResponse{Sample: [][]byte{[]byte(`{"a":1}`), []byte(`{"a":2}`)}}, 200,
		`"schema":"{\"a\":1}\n{\"a\":2}","config":{"stream.kafka.broker.list"`)
	f(kafka, &pb.CheckStreamResponse{}, 400, "returned no records")
	f(kafka, bad, 400, "no Kafka broker is reachable")
	f(`{"table":"x","streamConfigs":{"streamType":"carrier pigeon"}}`, nil, 400, "carrier pigeon")
	f(`{"table":"x","stream":1}`, nil, 400, "stream")
}

// hangingStreamChecker is a server that never answers CheckStream.
type hangingStreamChecker struct{ pb.UnimplementedServerServer }

func (hangingStreamChecker) CheckStream(ctx context.Context, _ *pb.CheckStreamRequest) (*pb.CheckStreamResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestStreamIsCheckedAlthoughAServerHangs(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		for id, s := range map[string]pb.ServerServer{
			"Server_a_1": hangingStreamChecker{},
			"Server_b_1": &fakeStreamChecker{answer: &pb.CheckStreamResponse{Error: "answered"}},
		} {
			l, g := memnet.Listen(), grpc.NewServer(api.ServerOptions(n.cfg.Secret)...)
			pb.RegisterServerServer(g, s)
			go g.Serve(l)
			t.Cleanup(g.Stop)
			in := serverInstance(id, 1)
			in.GrpcAddr = l.Addr().String()
			register(t, n, in)
			beat(t, n, id)
		}
		if res, err := n.tables.ProbeStream(t.Context(), nil, 0); res.GetError() != "answered" {
			t.Errorf("got %v, %v", res, err)
		}
	})
}
