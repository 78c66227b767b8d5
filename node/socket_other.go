//go:build !linux

package node

import "net"

// limitUnsent does nothing, because only Linux counts socket buffers toward the memory limit of a process.
func limitUnsent(*net.TCPConn, int) {}
