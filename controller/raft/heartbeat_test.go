package raft

import (
	"errors"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
)

// Node.Close closes the stable store after the transport, so no heartbeat may be in progress then.
func TestCloseWaitsForHeartbeats(t *testing.T) {
	g := guardVotes(&raft.NetworkTransport{}, &catchUp{}, newIsolation())
	entered, release, closed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	handle := g.untilClosed(func(raft.RPC) {
		close(entered)
		<-release
	})
	go handle(raft.RPC{})
	<-entered
	go func() {
		g.close()
		close(closed)
	}()
	// TryRLock fails as soon as close is waiting for the lock.
	for ; g.heartbeats.TryRLock(); runtime.Gosched() {
		g.heartbeats.RUnlock()
		select {
		case <-closed:
			t.Fatal("close returned while a heartbeat was being handled")
		default:
		}
	}
	close(release)
	<-closed

	responses := make(chan raft.RPCResponse, 1)
	handle(raft.RPC{RespChan: responses})
	if err := (<-responses).Error; !errors.Is(err, raft.ErrRaftShutdown) {
		t.Errorf("a heartbeat after close: %v", err)
	}
}
