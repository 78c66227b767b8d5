package disconnect

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// isClosedByPeer reports whether the peer has closed or reset the connection, even if unread data precedes that.
func isClosedByPeer(socket syscall.Conn) (closed bool) {
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only if this side has closed the socket
			n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
			closed = err == nil && n > 0
		})
	}
	return closed
}
