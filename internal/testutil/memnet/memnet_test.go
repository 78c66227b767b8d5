package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func connect(t *testing.T, l net.Listener) (client, server net.Conn) {
	t.Helper()
	client, err := Dial(t.Context(), l.Addr().String())
	if err == nil {
		server, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	return client, server
}

func TestCloseDeliversBufferedData(t *testing.T) {
	l := Listen()
	defer l.Close()
	client, server := connect(t, l)
	io.WriteString(client, "hello")
	client.Close()
	if got, err := io.ReadAll(server); string(got) != "hello" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
	if _, err := server.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("write to a closed peer: %v", err)
	}
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("read after Close: %v", err)
	}
}

func TestReadDeadlineUsesVirtualClock(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		l := Listen()
		defer l.Close()
		client, _ := connect(t, l)
		start := time.Now()
		client.SetReadDeadline(start.Add(time.Hour))
		_, err := client.Read(make([]byte, 1))
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != time.Hour {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

func TestRestartAtSameAddress(t *testing.T) {
	l := Listen()
	addr := l.Addr().String()
	l.Close()
	if _, err := Dial(t.Context(), addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dial of a closed listener: %v", err)
	}
	l = ListenAt(addr)
	defer l.Close()
	connect(t, l)
}
