package pgwire

import (
	"syscall"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// A connection does not read while it runs a statement, and a script may write nothing until it ends. Without a
// separate check, the work of a client that has left could therefore continue for hours and keep its locks.

// peerCheckInterval is how often a busy connection checks whether its client has left.
const peerCheckInterval = time.Second

var errClientLeft = sqlerr.New(sqlerr.QueryCanceled, "canceling statement because the client has closed the connection")

// watchPeer creates c.peerCheck, which begin starts.
func (c *conn) watchPeer() {
	if socket, ok := c.raw.(syscall.Conn); ok {
		c.peerCheck = time.AfterFunc(time.Hour, func() { c.checkPeer(socket) })
		c.peerCheck.Stop()
	}
}

// checkPeer ends a busy connection whose client has left. An idle connection notices that when it reads.
func (c *conn) checkPeer(socket syscall.Conn) {
	switch {
	case !c.busy.Load() || c.ctx.Err() != nil:
	case isClosedByPeer(socket):
		c.end(errClientLeft)
	default:
		c.peerCheck.Reset(peerCheckInterval)
	}
}
