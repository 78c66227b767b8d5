package node

import (
	"net"

	"golang.org/x/sys/unix"
)

// limitUnsent makes writes to c block while the kernel holds the given bytes that it has not sent yet.
// See tcp_notsent_lowat in Linux's Documentation/networking/ip-sysctl.rst.
func limitUnsent(c *net.TCPConn, bytes int) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
	}
}
