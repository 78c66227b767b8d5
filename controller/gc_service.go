package controller

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// gcService deletes expired and purged data.
// Set its exported fields before use; options are documented in controller.Config.
type gcService struct {
	Cluster    *clusterService
	Liveness   *livenessService
	Jobs       *jobsService
	Placement  *placementService
	Boundaries *boundariesService
	Archive    *archiveService

	Log             *slog.Logger
	Ctx             context.Context // cancelled at shutdown
	ExpiredSegments prometheus.Counter
	ID              string
	Lease           time.Duration
	DeepStore       objstore.Store // may be nil
	RetiredKeep     time.Duration
	WholeCommits    int
	Now             func() time.Time

	doubts   atomic.Pointer[doubts]
	wipedLog atomic.Uint64
}
