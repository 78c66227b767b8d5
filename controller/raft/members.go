package raft

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/internal/disk"
)

// Member is a node in the Raft configuration.
type Member struct {
	ID, Address string
	// Voter is false for a learner.
	Voter bool
}

// Members returns the nodes of the latest configuration.
func (n *Node) Members() []Member {
	f := n.raft.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	var out []Member
	for _, s := range f.Configuration().Servers {
		out = append(out, Member{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return out
}

// Voters returns the ids and addresses of the voters.
func (n *Node) Voters() map[string]string {
	out := map[string]string{}
	for _, m := range n.Members() {
		if m.Voter {
			out[m.ID] = m.Address
		}
	}
	return out
}

// Bootstrap forms a new cluster from nodes opened with Config.Join. Every peer must be empty and
// make the same call.
func (n *Node) Bootstrap(peers map[string]string) error {
	if err := n.raft.BootstrapCluster(voters(peers, n.id, n.advertise)).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("could not bootstrap cluster: %w", err)
	}
	n.catchUp.bootstrapped.Store(true)
	return nil
}

// Admit records that the leader added this node at the given log index. The node may vote once it
// has applied that entry.
func (n *Node) Admit(index uint64) error {
	if err := n.catchUp.save(index); err != nil {
		return err
	}
	n.catchUp.until.Store(index)
	return nil
}

// AddNonvoter adds a learner. Like all membership changes, it works only on the leader and returns
// the index of the configuration entry.
func (n *Node) AddNonvoter(ctx context.Context, id, addr string) (uint64, error) {
	return n.change(ctx, func(d time.Duration) raft.IndexFuture {
		return n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, d)
	})
}

// AddVoter adds or promotes a voter, or updates its address.
func (n *Node) AddVoter(ctx context.Context, id, addr string) (uint64, error) {
	return n.change(ctx, func(d time.Duration) raft.IndexFuture {
		return n.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, d)
	})
}

// Demote turns a voter into a learner.
func (n *Node) Demote(ctx context.Context, id string) (uint64, error) {
	return n.change(ctx, func(d time.Duration) raft.IndexFuture { return n.raft.DemoteVoter(raft.ServerID(id), 0, d) })
}

// Remove removes a node from the configuration.
func (n *Node) Remove(ctx context.Context, id string) (uint64, error) {
	return n.change(ctx, func(d time.Duration) raft.IndexFuture { return n.raft.RemoveServer(raft.ServerID(id), 0, d) })
}

func (n *Node) change(ctx context.Context, propose func(timeout time.Duration) raft.IndexFuture) (uint64, error) {
	if !n.pending.begin() {
		return 0, ErrClosed
	}
	f := propose(timeoutOf(ctx))
	if err := n.wait(ctx, f.Error); err != nil {
		return 0, err
	}
	return f.Index(), nil
}

// timeoutOf returns the timeout for enqueueing a proposal. It is short, because the library cannot be
// interrupted while its main loop waits for the disk. The proposer tries again.
func timeoutOf(ctx context.Context) time.Duration {
	if d, ok := ctx.Deadline(); ok {
		return min(max(time.Until(d), time.Millisecond), disk.StallTimeout)
	}
	return disk.StallTimeout
}
