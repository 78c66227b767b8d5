package api

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fake is a controller that responds to heartbeats with a fixed number, or with an error.
type fake struct {
	pb.UnimplementedControllerServer
	number uint64
	err    error
	calls  int
	// within is sent as WatchEvent.WithinMillis, which promises the next event within that time.
	// The fake never sends that event.
	within uint32
}

func (f *fake) Heartbeat(context.Context, *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	f.calls++
	return &pb.HeartbeatResponse{Acknowledged: f.number}, ToStatus(f.err)
}

func (f *fake) Watch(_ *pb.WatchRequest, s grpc.ServerStreamingServer[pb.WatchEvent]) error {
	if f.err != nil {
		return ToStatus(f.err)
	}
	if err := s.Send(&pb.WatchEvent{Index: f.number, WithinMillis: f.within}); err != nil {
		return err
	}
	<-s.Context().Done()
	return nil
}

func serve(t *testing.T, f *fake) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(ServerOptions("s")...)
	pb.RegisterControllerServer(s, f)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return l.Addr().String()
}

// closed returns an address that has no listener.
func closed(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func client(t *testing.T, addrs ...string) *Client {
	t.Helper()
	c, err := Dial(addrs, "s")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestClientFailsOver(t *testing.T) {
	away := &fake{err: ErrUnavailable}
	c := client(t, closed(t), serve(t, away), serve(t, &fake{number: 7}))
	for range 3 {
		res, err := c.Heartbeat(t.Context(), &pb.HeartbeatRequest{})
		if err != nil || res.Acknowledged != 7 {
			t.Fatalf("heartbeat: %v, %v", res, err)
		}
	}
	if away.calls != 1 {
		t.Errorf("the unavailable controller was called %d times", away.calls)
	}
}

func TestErrorWithInvalidUTF8CanBeSent(t *testing.T) {
	const text = "could not read \xff"
	c := client(t, serve(t, &fake{}))
	heartbeat := &pb.HeartbeatRequest{Health: map[string]string{"disk": text}, Consumers: []*pb.ConsumerReport{{Error: text}}}
	if _, err := c.Heartbeat(t.Context(), heartbeat); err != nil {
		t.Error(err)
	}
	if _, err := c.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: text}); err == nil {
		t.Error("a name was sent with other bytes")
	}
}

func TestClientGivesUp(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := client(t, closed(t)).Heartbeat(ctx, &pb.HeartbeatRequest{})
	if err == nil || ctx.Err() == nil {
		t.Errorf("error %v before the deadline", err)
	}
	if _, err := Dial(nil, ""); err == nil {
		t.Error("no address is accepted")
	}
}

// TestClientDoesNotRetryErrors checks that permanent errors are returned immediately and unchanged.
func TestClientDoesNotRetryErrors(t *testing.T) {
	for _, want := range []*Error{ErrInvalid, ErrNotFound, ErrConflict, ErrFenced, ErrUnsupported} {
		f := &fake{err: Errorf(want.Code, "because")}
		_, err := client(t, serve(t, f)).Heartbeat(t.Context(), &pb.HeartbeatRequest{})
		if !errors.Is(err, want) || err.Error() != "because" || f.calls != 1 {
			t.Errorf("%v arrives as %v after %d calls", want, err, f.calls)
		}
	}
}

func TestClientWatch(t *testing.T) {
	c := client(t, serve(t, &fake{err: ErrUnavailable}), serve(t, &fake{number: 5}))
	stop := errors.New("stop")
	f := func(ev *pb.WatchEvent) error {
		if ev.Index != 5 {
			t.Errorf("event %v", ev)
		}
		return stop
	}
	if err := c.Watch(t.Context(), &pb.WatchRequest{}, f); !errors.Is(err, ErrUnavailable) {
		t.Errorf("first watch: %v", err)
	}
	if err := c.Watch(t.Context(), &pb.WatchRequest{}, f); !errors.Is(err, stop) {
		t.Errorf("second watch: %v", err)
	}
}

// The client fails over from a controller whose watch goes silent.
func TestClientLeavesSilentController(t *testing.T) {
	c := client(t, serve(t, &fake{number: 5, within: 1}), serve(t, &fake{number: 6}))
	var seen []uint64
	f := func(ev *pb.WatchEvent) error {
		if seen = append(seen, ev.Index); ev.Index == 6 {
			return io.EOF
		}
		return nil
	}
	if err := c.Watch(t.Context(), &pb.WatchRequest{}, f); !errors.Is(err, ErrUnavailable) {
		t.Errorf("silent controller: %v", err)
	}
	if err := c.Watch(t.Context(), &pb.WatchRequest{}, f); !errors.Is(err, io.EOF) || !slices.Equal(seen, []uint64{5, 6}) {
		t.Errorf("next controller: %v, events %v", err, seen)
	}
}

func TestCheckVersion(t *testing.T) {
	if err := CheckVersion(ProtocolVersion); err != nil {
		t.Error(err)
	}
	if err := CheckVersion(ProtocolVersion + 1); !errors.Is(err, ErrUnsupported) {
		t.Errorf("newer version: %v", err)
	}
}

func TestErrors(t *testing.T) {
	if errors.Is(ErrNotFound, ErrConflict) || ToStatus(nil) != nil || FromStatus(nil) != nil {
		t.Error("errors are mixed up")
	}
	plain := errors.New("plain")
	if ToStatus(plain) != plain {
		t.Error("a plain error is changed")
	}
}

func TestPlainErrors(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		err := status.Error(codes.Unavailable, in)
		if got := Plain(err); got.Error() != want || status.Code(errors.Unwrap(got)) != codes.Unavailable {
			t.Errorf("%s: %v, want %s", in, got, want)
		}
		if got := FromStatus(err); got.Error() != want || !errors.Is(got, ErrUnavailable) {
			t.Errorf("%s: %v, want %s", in, got, want)
		}
	}
	f(`connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:1: connect: connection refused"`,
		"tcp 127.0.0.1:1: connect: connection refused")
	f(`last connection error: connection error: desc = "error reading server preface: EOF"`, "error reading server preface: EOF")
	f("the server closes", "the server closes")
	f("keepalive ping failed to receive ACK within timeout", "not responding")
}

func TestEveryErrorCodeCrossesGRPC(t *testing.T) {
	for code := 200; code < 600; code++ {
		sent := Errorf(code, "message")
		if got := FromStatus(ToStatus(sent)); !errors.Is(got, sent) || got.Error() != sent.Error() {
			t.Fatalf("code %d became %v", code, got)
		}
	}
}

// A node of an incompatible build calls services that have other names.
func TestUnknownServiceIsRejected(t *testing.T) {
	conn, err := grpc.NewClient("passthrough:///"+serve(t, &fake{}), DialOptions("s")...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	err = FromStatus(conn.Invoke(t.Context(), "/alluvium.other.Controller/Register", &pb.RegisterRequest{}, &pb.RegisterResponse{}))
	if !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "incompatible build") {
		t.Errorf("got %v", err)
	}
}
