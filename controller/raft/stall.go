package raft

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/internal/disk"
)

const (
	stallCheckInterval = 250 * time.Millisecond
	// applyTimeout is how long the state machine may work on one command before it counts as stalled.
	applyTimeout = 10 * time.Second
)

var (
	errApplyStalled = errors.New("this controller has stopped making progress on a Raft command")
	errIsolated     = errors.New("the peer controller has stalled")
)

// isolation cuts a stalled node off from its peers.
//
// The library sends and answers heartbeats without its main loop. A leader whose main loop waits for
// the disk or the state machine would therefore lead forever, and that loop is also the only one
// that can step down. An isolated node sends nothing and rejects every request, so its peers elect
// another leader and it cannot win an election. To Raft this is a network partition, so no write has
// to be abandoned or undone.
type isolation struct {
	// connected is canceled with the cause of the isolation, and replaced when the isolation ends.
	connected atomic.Pointer[context.Context]
	begin     context.CancelCauseFunc // cancels connected; only monitorProgress calls it
	// leader is the sender of the last rejected heartbeat. The node reports its health there.
	leader atomic.Pointer[string]
}

func newIsolation() *isolation {
	iso := &isolation{}
	iso.end()
	return iso
}

func (iso *isolation) end() {
	ctx, cancel := context.WithCancelCause(context.Background())
	iso.begin = cancel
	iso.connected.Store(&ctx)
	iso.leader.Store(new(string))
}

// context returns a context that is done, with the cause, once the node is isolated.
func (iso *isolation) context() context.Context { return *iso.connected.Load() }

// err returns why the node is isolated, or nil.
func (iso *isolation) err() error { return context.Cause(iso.context()) }

// reject answers a request that the isolated node does not handle.
func (iso *isolation) reject(rpc raft.RPC) {
	if r, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
		leader := string(r.ID)
		iso.leader.Store(&leader)
	}
	if rpc.Reader != nil {
		_, _ = io.Copy(io.Discard, rpc.Reader) // the transport would parse an unread snapshot as requests
	}
	rpc.Respond(nil, errIsolated)
}

// dialFunc connects to another node.
type dialFunc = func(addr string, timeout time.Duration) (net.Conn, error)

// guardDial returns a dialFunc whose connections send nothing while the node is isolated.
func (iso *isolation) guardDial(dial dialFunc) dialFunc {
	return func(addr string, timeout time.Duration) (net.Conn, error) {
		if err := iso.err(); err != nil {
			return nil, err
		}
		c, err := dial(addr, timeout)
		if err != nil {
			return nil, err
		}
		return isolatedConn{c, iso}, nil
	}
}

type isolatedConn struct {
	net.Conn
	iso *isolation
}

// Write implements net.Conn.
func (c isolatedConn) Write(p []byte) (int, error) {
	if err := c.iso.err(); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// Stalled returns an error while the node's disk or state machine makes no progress.
func (n *Node) Stalled() error {
	if n.disk.monitor.Stalled() {
		return disk.ErrStalled
	}
	if since := n.fsm.applyingSince.Load(); since != nil && time.Since(*since) > applyTimeout {
		return errApplyStalled
	}
	return nil
}

// monitorProgress isolates the node while it is stalled, and feeds Leadership from the library's
// notifications. It runs until the node closes.
func (n *Node) monitorProgress(elections <-chan bool) {
	tick := time.NewTicker(stallCheckInterval)
	defer tick.Stop()
	var elected, leading bool
	for {
		select {
		case elected = <-elections:
		case <-tick.C:
			n.updateIsolation()
		case <-n.closing:
			return
		}
		if now := elected && n.isolation.err() == nil; now != leading {
			leading = now
			select {
			case n.lead <- leading:
			case <-n.closing:
				return
			}
		}
	}
}

func (n *Node) updateIsolation() {
	stall, isolated := n.Stalled(), n.isolation.err() != nil
	switch {
	case stall != nil && !isolated && len(n.Voters()) > 1: // a single voter has no successor, so its proposals wait
		n.isolation.begin(stall)
		n.fsm.notify() // so that watchers and waiting requests fail over to another controller
		n.fsm.log.Error("this controller neither leads nor votes until it makes progress again", "err", stall)
	case stall == nil && isolated:
		n.isolation.end()
		n.fsm.log.Info("this controller makes progress again")
	}
}
