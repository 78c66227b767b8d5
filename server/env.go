package server

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/metering"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// envConfig holds the identity and the external dependencies of a server.
type envConfig struct {
	Instance   *pb.Instance
	DataDir    string
	FS         vfs.FS // encrypts if the server has keys
	Controller api.Controller
	DeepStore  objstore.Store
	Meter      *metering.Meter // may be nil
	Now        func() time.Time
	view       *clusterview.View
	log        *slog.Logger
}

// serverEnv is the environment that all components of one server share. It refers to none of
// them. It is safe for concurrent use; its plain fields do not change once the server has started.
type serverEnv struct {
	envConfig
	metrics *metrics
	health  healthBoard
	tasks   *taskSet

	// ctx is canceled when the server closes, which then waits for the goroutines in WG.
	ctx context.Context
	WG  sync.WaitGroup
	// reconcileRequests and heartbeatRequests carry requests to the reconcile loop and the heartbeat loop.
	reconcileRequests, heartbeatRequests chan struct{}

	// starting is true until the server again serves the segments that it served before it started.
	starting atomic.Bool
	// draining is true once the server has stopped consuming in order to shut down.
	draining atomic.Bool
	// runningLeaves is the number of running leaf fragments, to which segment builds yield.
	runningLeaves atomic.Int64
	// emptyAtStart is true if the data directory was new when this process started.
	emptyAtStart bool
	// waitForSegments is how long a fragment waits for segments or cluster state that its broker
	// already knows.
	waitForSegments time.Duration
}

// newEnv returns the environment of a starting server that runs until ctx is canceled.
func newEnv(ctx context.Context, cfg envConfig, m *metrics) *serverEnv {
	e := &serverEnv{
		envConfig: cfg, metrics: m, tasks: newTaskSet(), ctx: ctx, waitForSegments: defaultWait,
		reconcileRequests: make(chan struct{}, 1), heartbeatRequests: make(chan struct{}, 1),
	}
	e.starting.Store(true)
	return e
}
