// Package proposertest runs a single-node Raft log for tests of the controller's services.
package proposertest

import (
	"log/slog"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// New returns the proposer of a bootstrapped, in-memory cluster whose only voter is "c1". No leader
// loops run. The cluster stops when the test ends.
func New(t *testing.T) *proposer.Proposer {
	t.Helper()
	p := proposer.New(proposer.Config{
		Ctx: t.Context(), ID: "c1", Secret: "test", Now: time.Now,
		BeforeAppend: func(*pb.Command) {},
		AfterApply:   func(*pb.Command, uint32, time.Duration) {},
	})
	l := memnet.Listen()
	node, err := raft.Open(raft.Config{ID: p.ID, Secret: p.Secret, Listener: l, Advertise: l.Addr().String(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	p.Node = node
	Apply(t, p, &pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "test"}}})
	p.CaughtUp.Store(true)
	return p
}

// Apply proposes a command that must succeed.
func Apply(t *testing.T, p *proposer.Proposer, cmd *pb.Command) {
	t.Helper()
	if _, err := p.Propose(t.Context(), cmd); err != nil {
		t.Fatal(err)
	}
}
