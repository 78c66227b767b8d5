// Package instance is the environment that the components of a server share: its identity, its view
// of the cluster state, the layout of its data directory, its health, and its background tasks. The
// package knows none of the components. No other server lock is acquired while one of its locks is
// held.
package instance

import (
	"cmp"
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// Config holds the identity and the external dependencies of a server.
type Config struct {
	Instance   *pb.Instance
	DataDir    string
	FS         vfs.FS         // encrypts if the server has keys
	Disk       *disk.Monitor  // may be nil
	Memory     *resource.Pool // the pool from which builds take their memory; may be nil
	Controller api.Controller
	DeepStore  objstore.Store
	Meter      *metering.Meter // may be nil
	View       *clusterview.View
	Log        *slog.Logger
	Crashes    *timebudget.CrashGuard // may be nil
}

// Env is the environment that all components of one server share. It refers to none of
// them. It is safe for concurrent use; its plain fields do not change once the server has started.
type Env struct {
	Config
	Metrics *metrics.Metrics
	Health  HealthBoard
	Tasks   *TaskSet
	// Unsettled holds the segments that the reconcile loop examines.
	Unsettled *Unsettled
	// QueriedPaths is written by queries and read by consumers.
	QueriedPaths QueriedPaths
	// StreamRows and StreamBuffers are the parts of resource.Budget that all stream readers share.
	StreamRows, StreamBuffers *resource.DecodePool

	// Ctx is canceled when the server closes, which then waits for the goroutines in WG.
	Ctx context.Context
	WG  sync.WaitGroup
	// ReconcileRequests and HeartbeatRequests carry requests to the reconcile loop and the heartbeat loop.
	ReconcileRequests, HeartbeatRequests chan struct{}

	// Starting is true until the server again serves the segments that it served before it started.
	Starting atomic.Bool
	// Draining is true once the server has stopped consuming in order to shut down.
	Draining atomic.Bool
	// RunningLeaves is the number of running leaf query fragments. Segment builds that are not
	// urgent throttle themselves while it is nonzero.
	RunningLeaves atomic.Int64
	// EmptyAtStart is true if the data directory was new when this process started, or if an
	// earlier process stopped before it had begun to refill the directory.
	EmptyAtStart bool
	// WaitForSegments is how long a query fragment waits for segments or cluster state that the
	// broker has seen but this server does not have yet.
	WaitForSegments time.Duration
}

// NewEnv returns the environment of a starting server that runs until ctx is canceled.
func NewEnv(ctx context.Context, cfg Config, m *metrics.Metrics) *Env {
	e := &Env{
		Config: cfg, Metrics: m, Tasks: newTaskSet(), Unsettled: newUnsettled(cfg.View), Ctx: ctx, WaitForSegments: defaultWait,
		ReconcileRequests: make(chan struct{}, 1), HeartbeatRequests: make(chan struct{}, 1),
		StreamRows:    resource.NewDecodePool(resource.Process().StreamRows),
		StreamBuffers: resource.NewDecodePool(resource.Process().StreamBuffers),
	}
	e.Starting.Store(true)
	return e
}

// RequestHeartbeat triggers a heartbeat without blocking.
func (e *Env) RequestHeartbeat() {
	select {
	case e.HeartbeatRequests <- struct{}{}:
	default:
	}
}

// RequestReconcile triggers a reconcile pass without blocking.
func (e *Env) RequestReconcile() {
	select {
	case e.ReconcileRequests <- struct{}{}:
	default:
	}
}

// defaultWait is how long a fragment waits for this server to catch up with the broker's cluster
// state.
const defaultWait = time.Second

// OwnerOf returns the owner of a table, or "" if administrators own it.
func (e *Env) OwnerOf(table uint32) string {
	o := e.View.State().Objects[access.ACLID(table)]
	if o == nil {
		return ""
	}
	acl, _ := access.ReadACL(o) // the controllers accept no unreadable ACL
	return acl.Owner
}

// ArenaUser returns the name of the disk share that a table's key indexes count toward (resource.Arena.For). Each table of
// the administrators has its own, so that a user who can write to one of them cannot stop the others.
func (e *Env) ArenaUser(table uint32) string {
	return cmp.Or(e.OwnerOf(table), "\x00"+strconv.Itoa(int(table))) // no user name contains a NUL
}
