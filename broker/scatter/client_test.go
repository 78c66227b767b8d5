package scatter

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/query/stats"
)

// fakeQueryService is a gRPC service with scripted responses.
type fakeQueryService struct {
	pb.UnimplementedServerServer
	answer func(*pb.QueryRequest, grpc.ServerStreamingServer[pb.QueryChunk]) error
	cancel func(id string) (found bool)
}

func (svc *fakeQueryService) Cancel(ctx context.Context, r *pb.CancelRequest) (*pb.CancelResponse, error) {
	if svc.cancel == nil {
		return svc.UnimplementedServerServer.Cancel(ctx, r)
	}
	return &pb.CancelResponse{Found: svc.cancel(r.QueryId)}, nil
}

func (svc *fakeQueryService) Execute(r *pb.QueryRequest, out grpc.ServerStreamingServer[pb.QueryChunk]) error {
	return svc.answer(r, out)
}

func (svc *fakeQueryService) SystemTable(_ context.Context, r *pb.SystemTableRequest) (*pb.SystemTableResponse, error) {
	if r.Table == "large" {
		s, err := status.New(codes.NotFound, "out of memory").WithDetails(&pb.QueryError{Sqlstate: sqlerr.OutOfMemory})
		return nil, cmp.Or(err, s.Err())
	}
	if r.Table != "known" {
		return nil, status.Error(codes.NotFound, "no such table")
	}
	return &pb.SystemTableResponse{Batch: oneRow("row")}, nil
}

func oneRow(text string) []byte {
	v := column.New(schema.Text, 1)
	v.AppendString(text)
	raw, err := batchcodec.Encode(&column.Batch{N: 1, Cols: []*column.Vector{v}})
	if err != nil {
		panic(err)
	}
	return raw
}

// dial serves svc over gRPC and returns the broker's client for it.
func dial(t *testing.T, svc *fakeQueryService) Server {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer(api.ServerOptions("secret")...)
	pb.RegisterServerServer(g, svc)
	done := make(chan struct{})
	go func() { defer close(done); g.Serve(l) }()
	d := NewDialer("secret")
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
		g.Stop()
		<-done
	})
	st := &clusterview.State{Instances: map[string]*pb.Instance{"a": {Id: "a", GrpcAddr: l.Addr().String()}, "mute": {Id: "mute"}}}
	if _, err := d.Server(st, "unknown"); err == nil {
		t.Error("an unknown instance has a connection")
	}
	if _, err := d.Server(st, "mute"); err == nil {
		t.Error("an instance without an address has a connection")
	}
	s, err := d.Server(st, "a")
	if err != nil {
		t.Fatal(err)
	}
	if again, err := d.Server(st, "a"); err != nil || len(d.conns) != 1 {
		t.Errorf("second connection %v, %v", again, err)
	}
	return s
}

func fragment() *plan.Fragment {
	return &plan.Fragment{Leaf: &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Limit: -1}, Segments: []string{"s1"}}
}

// ask runs a fragment and returns the rows that arrived.
func ask(ctx context.Context, s Server) (rows []string, st stats.Leaf, err error) {
	st, err = s.Execute(ctx, "q", fragment(), func(b *column.Batch) error {
		rows = append(rows, string(b.Cols[0].Bytes(0)))
		return nil
	})
	return rows, st, err
}

func TestRemoteAnswers(t *testing.T) {
	svc := &fakeQueryService{}
	s := dial(t, svc)
	stats, err := json.Marshal(&stats.Leaf{TotalDocs: 7})
	if err != nil {
		t.Fatal(err)
	}
	svc.answer = func(r *pb.QueryRequest, out grpc.ServerStreamingServer[pb.QueryChunk]) error {
		if f, err := fragcodec.Decode(r.Fragment); err != nil || r.QueryId != "q" || !slices.Equal(f.Segments, []string{"s1"}) {
			t.Errorf("request %v, %v", r, err)
		}
		for _, c := range []*pb.QueryChunk{{Batch: oneRow("a")}, {Batch: oneRow("b"), Stats: stats}} {
			if err := out.Send(c); err != nil {
				return err
			}
		}
		return nil
	}
	rows, st, err := ask(t.Context(), s)
	if err != nil || !slices.Equal(rows, []string{"a", "b"}) || st.TotalDocs != 7 {
		t.Errorf("rows %v, stats %+v, %v", rows, st, err)
	}
	enough := errors.New("enough")
	if _, err := s.Execute(t.Context(), "q", fragment(), func(*column.Batch) error { return enough }); !errors.Is(err, enough) {
		t.Errorf("error %v", err)
	}
	b, err := s.SystemTable(t.Context(), "known")
	if err != nil || b.N != 1 {
		t.Errorf("system table %v, %v", b, err)
	}
	if _, err := s.SystemTable(t.Context(), "large"); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
	if _, err := s.SystemTable(t.Context(), "unknown"); status.Code(err) != codes.NotFound {
		t.Errorf("error %v", err)
	}
}

// A request that exceeds a message must not count as an outage, which would be retried and blamed on the server.
func TestOversizedRequests(t *testing.T) {
	s, large := dial(t, &fakeQueryService{}), make([]byte, api.MaxMessageBytes)
	constant, uncommitted := fragment(), fragment()
	constant.Leaf.Output = []plan.Expr{&plan.Const{Value: column.Value{Type: schema.Bytea, B: large}}}
	uncommitted.UncommittedDeletes = []plan.DeletedRows{{Rows: large}}
	for f, want := range map[*plan.Fragment]string{constant: sqlerr.ConfigLimitExceeded, uncommitted: sqlerr.OutOfMemory} {
		if _, err := s.Execute(t.Context(), "q", f, nil); sqlerr.Code(err) != want || !strings.Contains(err.Error(), "too large") {
			t.Errorf("got %v, want SQLSTATE %s", err, want)
		}
	}
}

func TestRemoteErrors(t *testing.T) {
	svc := &fakeQueryService{}
	s := dial(t, svc)
	f := func(answer func(grpc.ServerStreamingServer[pb.QueryChunk]) error) error {
		t.Helper()
		svc.answer = func(_ *pb.QueryRequest, out grpc.ServerStreamingServer[pb.QueryChunk]) error { return answer(out) }
		_, _, err := ask(t.Context(), s)
		if err == nil {
			t.Error("no error")
		}
		return err
	}
	// A truncated response must not count as complete.
	early := f(func(out grpc.ServerStreamingServer[pb.QueryChunk]) error {
		return out.Send(&pb.QueryChunk{Batch: oneRow("a")})
	})
	if sqlerr.Code(wrapServerError(t.Context(), "a", early)) != sqlerr.ConnectionFailure {
		t.Errorf("error %v", early)
	}
	damaged := f(func(out grpc.ServerStreamingServer[pb.QueryChunk]) error {
		return out.Send(&pb.QueryChunk{Batch: []byte("xx")})
	})
	if damaged == nil {
		t.Error("a corrupt batch was accepted")
	}
	var se *sqlerr.Error
	err := f(func(out grpc.ServerStreamingServer[pb.QueryChunk]) error {
		return out.Send(&pb.QueryChunk{Error: &pb.QueryError{Sqlstate: "22012", Message: "division by zero", Hint: "h", Position: 4}})
	})
	if !errors.As(err, &se) || se.Code != "22012" || se.Hint != "h" || se.Position != 4 {
		t.Errorf("error %v", err)
	}
	// Only after this SQLSTATE does the broker fetch rows instead of aggregate states.
	err = f(func(out grpc.ServerStreamingServer[pb.QueryChunk]) error {
		err := out.Send(&pb.QueryChunk{Batch: make([]byte, api.MaxMessageBytes)})
		return out.Send(&pb.QueryChunk{Error: &pb.QueryError{Sqlstate: "XX000", Message: err.Error()}})
	})
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("an oversized batch: error %v", err)
	}
	var miss missingSegments
	err = f(func(out grpc.ServerStreamingServer[pb.QueryChunk]) error {
		return out.Send(&pb.QueryChunk{Error: &pb.QueryError{Sqlstate: "XX000", Message: "lacking", MissingSegments: []string{"s1"}}})
	})
	if !errors.As(err, &miss) || !slices.Equal(miss.MissingSegments(), []string{"s1"}) || !isOutage(err) {
		t.Errorf("error %v", err)
	}
	err = f(func(grpc.ServerStreamingServer[pb.QueryChunk]) error {
		return status.Error(codes.FailedPrecondition, "protocol version 2 is newer")
	})
	if isOutage(wrapServerError(t.Context(), "a", err)) || !strings.Contains(err.Error(), "protocol version 2") ||
		!strings.Contains(err.Error(), "127.0.0.1:") {
		t.Errorf("error %v", err)
	}
	if err = f(func(grpc.ServerStreamingServer[pb.QueryChunk]) error {
		return status.Error(codes.Unavailable, "going away")
	}); !isOutage(wrapServerError(t.Context(), "a", err)) {
		t.Errorf("error %v", err)
	}
}

func TestRemoteCancel(t *testing.T) {
	svc := &fakeQueryService{}
	s := dial(t, svc)
	begun, ended := make(chan struct{}), make(chan struct{})
	svc.answer = func(_ *pb.QueryRequest, out grpc.ServerStreamingServer[pb.QueryChunk]) error {
		defer close(ended)
		close(begun)
		<-out.Context().Done()
		return out.Context().Err()
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-begun; cancel() }()
	if _, _, err := ask(ctx, s); err == nil {
		t.Error("no error")
	}
	<-ended
}
