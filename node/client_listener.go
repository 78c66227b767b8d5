package node

import (
	"net"
	"sync"
)

// The kernel grows the buffers of a socket to several megabytes, and a container's memory limit includes them.
// A few hundred clients that do not read their results, or that send requests ahead, could therefore get
// the process killed although its heap is small.
const (
	// maxUnsentBytes limits what waits in a socket for the client to read. It does not limit the data in flight,
	// so it costs no throughput.
	maxUnsentBytes = 32 << 10
	// fixedReceiveBytes is the receive buffer of a socket whose buffer may not grow. Linux doubles the value, which
	// gives its default initial size. That is enough within a data center, but slows uploads from far away.
	fixedReceiveBytes = 64 << 10
	// memoryPerGrowingBuffer is the process memory for which a listener lets one receive buffer grow. By
	// default, Linux grows a buffer to about a tenth of that.
	memoryPerGrowingBuffer = 64 << 20
)

// clientListener bounds the kernel memory of the connections that it accepts.
type clientListener struct {
	net.Listener
	growing chan struct{} // has an element for each open connection whose receive buffer may grow
}

// newClientListener wraps l for a process that has the given bytes of memory.
func newClientListener(l net.Listener, memory int64) net.Listener {
	return &clientListener{l, make(chan struct{}, memory/memoryPerGrowingBuffer)}
}

// Accept implements net.Listener. Setting an option fails only on a connection that is broken anyway, or on a
// kernel that lacks the option, so Accept ignores those errors.
func (l *clientListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c, err
	}
	limitUnsent(tcp, maxUnsentBytes)
	select {
	case l.growing <- struct{}{}:
		return &growingConn{tcp, sync.OnceFunc(func() { <-l.growing })}, nil
	default:
		_ = tcp.SetReadBuffer(fixedReceiveBytes)
		return tcp, nil
	}
}

// growingConn is a connection whose receive buffer may grow.
type growingConn struct {
	*net.TCPConn
	release func()
}

// Close implements net.Conn.
func (c *growingConn) Close() error {
	c.release()
	return c.TCPConn.Close()
}
