package isolation

import (
	"net"
	"os"
	"runtime"
	"testing"
)

func TestCountConnections(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if n, err := countConnections(os.Getpid(), l.Addr().String()); n != 1 || err != nil {
		t.Errorf("got %d connections, %v; want 1", n, err)
	}
}
