package auth

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"google.golang.org/grpc"
)

// One read can return both the header of a node's first call and much of a large message.
func TestLargeFirstCallIsNotCutOff(t *testing.T) {
	client, server := net.Pipe()
	defer client.Close()
	pc := &pendingConn{Conn: server, slot: NewPreAuthLimiter(0).Acquire(server), throttle: newConnThrottle(), maxBytes: maxUnauthenticatedBytes}
	defer pc.Close()
	go client.Write(make([]byte, 4*maxUnauthenticatedBytes))
	for range 2 {
		if _, err := pc.Read(make([]byte, 2*maxUnauthenticatedBytes)); err != nil {
			t.Fatal(err)
		}
		pc.admit(connectionOwner{}) // the server has parsed the header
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
