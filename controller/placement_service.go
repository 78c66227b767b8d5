package controller

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/controller/balance"
)

// placementService assigns segments to servers and moves them.
// Set its exported fields before use; options are documented in controller.Config.
type placementService struct {
	Cluster  *clusterService
	Liveness *livenessService
	Jobs     *jobsService

	Log                *slog.Logger
	Ctx                context.Context // cancelled at shutdown
	ReassignedSegments prometheus.Counter
	Lease              time.Duration
	ReassignGrace      time.Duration
	Now                func() time.Time

	keeper *balance.Keeper // owned by the leader loop
	stuck  stuckMoves
}
