package controller

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/internal/certs"
)

// clusterServiceConfig holds the dependencies of Proposer. Options are documented in controller.Config.
type clusterServiceConfig struct {
	Ctx          context.Context                                        // cancelled at shutdown
	BeforeAppend func(*pb.Command) *pb.ApplyResponse                    // on the leader; may modify the command, or return a rejection
	AfterApply   func(cmd *pb.Command, code uint32, took time.Duration) // on the leader
	ID           string
	Secret       string
	Dial         certs.Dialer
	Version      string
	Now          func() time.Time
}

// clusterService is a controller's access to the replicated state.
// It is safe for concurrent use.
type clusterService struct {
	clusterServiceConfig
	// node is the local Raft node. It is nil until the controller starts.
	node *raft.Node
	// caughtUp is set once the local state has caught up with the cluster. See synced.
	caughtUp atomic.Bool
	// peers caches gRPC connections. The owner closes it.
	peers      *peerConns
	closedTime closedTime
}

// newclusterService returns a Proposer for cfg. It starts no goroutines.
func newclusterService(cfg clusterServiceConfig) *clusterService {
	return &clusterService{clusterServiceConfig: cfg, peers: newPeerConns(api.DialOptions(cfg.Secret, api.Over(cfg.Dial)))}
}
