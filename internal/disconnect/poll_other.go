//go:build !linux

package disconnect

import "syscall"

// isClosedByPeer returns false, because POLLRDHUP is not portable.
func isClosedByPeer(syscall.Conn) bool { return false }
