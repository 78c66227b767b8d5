package proposer

import (
	"context"
	"net/http"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/state"
)

// State returns the latest state that this controller knows. It is immutable.
func (p *Proposer) State() *state.State {
	if p.Node == nil {
		return state.New()
	}
	return p.Node.State()
}

// Synced reports whether the local state has caught up with the cluster at least once since
// startup, and can therefore serve reads.
func (p *Proposer) Synced() bool {
	if p.Node != nil && p.Node.Halted() != nil && len(p.Node.Voters()) > 1 {
		return false // this node has stopped applying the log, so its state may be stale
	}
	if p.CaughtUp.Load() {
		return true
	}
	if p.Node == nil || p.Node.IsLeader() || p.Node.Leader() == "" || p.State().ClusterID == "" {
		// The check below is for followers of a bootstrapped cluster. A leader sets CaughtUp itself
		// when it takes over.
		return false
	}
	if s := p.Node.Stats(); s.CommitIndex > 0 && s.AppliedIndex >= s.CommitIndex {
		p.CaughtUp.Store(true)
	}
	return p.CaughtUp.Load()
}

// forwardedKey is the gRPC metadata key that prevents forwarding loops between controllers.
const forwardedKey = "alluvium-forwarded"

// Forwarded marks outgoing gRPC calls as forwarded by another controller.
func Forwarded(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, forwardedKey, "1")
}

// WasForwarded reports whether an incoming gRPC call was marked by Forwarded.
func WasForwarded(ctx context.Context) bool {
	md, _ := metadata.FromIncomingContext(ctx)
	return len(md.Get(forwardedKey)) > 0
}

// IsLeader reports whether this controller is the Raft leader.
func (p *Proposer) IsLeader() bool { return p.Node != nil && p.Node.IsLeader() }

// Sleep waits for d. It returns false if ctx is done or the controller shuts down first.
func (p *Proposer) Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
	case <-p.Ctx.Done():
	}
	return false
}

// Halted returns a 503 error if this controller has stopped applying the log.
func (p *Proposer) Halted() error {
	if p.Node == nil || p.Node.Halted() == nil {
		return nil
	}
	return api.Errorf(http.StatusServiceUnavailable, "%v", p.Node.Halted())
}

// Leader returns the leader's ID, or "" if there is none.
func (p *Proposer) Leader() string {
	if p.Node == nil {
		return ""
	}
	return p.Node.Leader()
}
