package auth

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"google.golang.org/grpc"
)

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
