package auth

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// startGRPC starts a server without services, and returns a client with the given secret and its number of connections.
func startGRPC(t *testing.T, secret string) (*grpc.ClientConn, *atomic.Int32) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(ServerOptions("secret")...)
	t.Cleanup(server.Stop)
	go server.Serve(NewPreAuthLimiter(0).Listener(l))
	var dials atomic.Int32
	client, err := grpc.NewClient("passthrough:///"+l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithPerRPCCredentials(ClusterToken(secret)),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client, &dials
}

func call(t *testing.T, client *grpc.ClientConn, bytes int) codes.Code {
	return status.Code(client.Invoke(t.Context(), "/a/b", wrapperspb.Bytes(make([]byte, bytes)), &wrapperspb.BytesValue{}, grpc.WaitForReady(true)))
}

// A node can send many large calls before the server has checked the first one.
func TestFirstCallsAreNotCutOff(t *testing.T) {
	client, dials := startGRPC(t, "secret")
	var wg sync.WaitGroup
	for range 4 * maxUnauthenticatedCalls {
		wg.Go(func() {
			if code := call(t, client, 2*maxUnauthenticatedBytes); code != codes.Unimplemented {
				t.Errorf("got %v", code)
			}
		})
	}
	if wg.Wait(); dials.Load() != 1 {
		t.Errorf("the client has connected %d times", dials.Load())
	}
}

func TestRejectedCallsEndConnection(t *testing.T) {
	client, dials := startGRPC(t, "wrong")
	for i := range maxUnauthenticatedCalls + 2 {
		if code := call(t, client, 0); i < maxUnauthenticatedCalls && code != codes.Unauthenticated {
			t.Errorf("call %d: got %v", i, code)
		}
	}
	if dials.Load() < 2 {
		t.Error("one connection has served all calls")
	}
}

func TestEvictedConnectionStopsWaiting(t *testing.T) {
	limiter := NewPreAuthLimiter(1)
	client, server := net.Pipe()
	defer client.Close()
	pc := limiter.newConn(server)
	pc.throttle.wait = func(*resource.Throttle) {
		other, _ := net.Pipe()
		defer limiter.newConn(other).Close()
		if pc.throttle.ctx.Err() == nil {
			t.Error("the connection would still wait")
		}
	}
	go client.Write(make([]byte, 2*freeRequestBytes))
	if n, err := pc.Read(make([]byte, 2*freeRequestBytes)); n != 0 || !errors.Is(err, net.ErrClosed) {
		t.Errorf("read %d bytes: %v", n, err)
	}
}

// gRPC ignores frames of an unknown type, so only the limit ends this connection before PreAuthTimeout.
func TestUnauthenticatedGRPCConnectionCannotKeepSending(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(ServerOptions("secret")...)
	defer server.Stop()
	go server.Serve(NewPreAuthLimiter(0).Listener(l))
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	const preface, settings = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	unknown := append([]byte("\x00\x40\x00\x20\x00\x00\x00\x00\x00"), make([]byte, 16<<10)...)
	_, err = conn.Write([]byte(preface + settings))
	for sent := 0; err == nil && sent < 64<<20; sent += len(unknown) { // more than the sockets can buffer
		_, err = conn.Write(unknown)
	}
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the server has not closed the connection: %v", err)
	}
}
