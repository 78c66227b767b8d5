package raft

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Like hashicorp/raft, the test stops reading pipelined responses at the first rejection but keeps
// sending requests. The sender must not block forever.
func TestRejectionDoesNotBlockPipeline(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := open(t, Config{ID: "a"})
		lead(t, n)
		p, err := n.votes.AppendEntriesPipeline("a", raft.ServerAddress(n.advertise))
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			stale := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
			for {
				if _, err := p.AppendEntries(stale, new(raft.AppendEntriesResponse)); err != nil {
					return
				}
			}
		}()
		if res := (<-p.Consumer()).Response(); res.Success || res.Term == 0 {
			t.Fatalf("got %+v, want a rejection with the current term", res)
		}
		select {
		case <-stopped:
		case <-time.After(time.Minute):
			t.Error("the sender is blocked")
		}
	})
}
