package obs

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
)

var faultID = regexp.MustCompile(`internal error ([0-9a-f]{12})`)

// checkPanicReport checks that the client gets only an ID and the log gets the details.
func checkPanicReport(t *testing.T, told, log string) {
	t.Helper()
	m := faultID.FindStringSubmatch(told)
	if m == nil || strings.Contains(told, "secret thing") || strings.Contains(told, ".go") {
		t.Errorf("the client received %s", told)
		return
	}
	if !strings.Contains(log, m[1]) || !strings.Contains(log, "secret thing") || !strings.Contains(log, "recover_test.go") {
		t.Errorf("the log has %s", log)
	}
}

func TestRecover(t *testing.T) {
	var log bytes.Buffer
	h := Recover(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("secret thing") }), slog.New(slog.NewTextHandler(&log, nil)))
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, httptest.NewRequest("GET", "/x", nil))
	if rec.Code != http.StatusInternalServerError {
		t.Errorf("status %d", rec.Code)
	}
	checkPanicReport(t, rec.Body.String(), log.String())
}

func TestRecoverCalls(t *testing.T) {
	var log bytes.Buffer
	l := bufconn.Listen(1 << 16)
	srv := grpc.NewServer(RecoverCalls(slog.New(slog.NewTextHandler(&log, nil)))...)
	srv.RegisterService(&grpc.ServiceDesc{ServiceName: "test", HandlerType: (*any)(nil), Streams: []grpc.StreamDesc{{
		StreamName: "Fail", ServerStreams: true, Handler: func(any, grpc.ServerStream) error { panic("secret thing") },
	}}}, struct{}{})
	go srv.Serve(l)
	defer srv.Stop()
	conn, err := grpc.NewClient("passthrough:///x", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	stream, err := conn.NewStream(context.Background(), &grpc.StreamDesc{ServerStreams: true}, "/test/Fail")
	if err == nil {
		err = stream.RecvMsg(nil)
	}
	if status.Code(err) != codes.Internal {
		t.Errorf("%v", err)
	}
	checkPanicReport(t, err.Error(), log.String())
}
