package node

import (
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// acceptOne connects a client that never reads, and returns the server's end.
func acceptOne(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestClientListenerBoundsSocketBuffers(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := newClientListener(inner, memoryPerGrowingBuffer)
	defer l.Close()

	first := acceptOne(t, l)
	first.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	first.Write(make([]byte, 16<<20))
	raw, _ := first.(syscall.Conn).SyscallConn()
	var queued int
	raw.Control(func(fd uintptr) { queued, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	if err != nil || queued > 256<<10 {
		t.Errorf("the kernel holds %d bytes for a client that does not read (error: %v)", queued, err)
	}

	grows := func(c net.Conn) bool { _, ok := c.(*growingConn); return ok }
	if !grows(first) || grows(acceptOne(t, l)) {
		t.Error("only the receive buffer of the first connection may grow")
	}
	first.Close()
	if !grows(acceptOne(t, l)) {
		t.Error("a closed connection keeps the next receive buffer from growing")
	}
}
