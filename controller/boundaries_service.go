package controller

import (
	"context"
	"log/slog"
	"time"
)

// boundariesService moves the time boundaries of hybrid tables.
// Set its exported fields before use; options are documented in controller.Config.
type boundariesService struct {
	Cluster  *clusterService
	Liveness *livenessService

	Log *slog.Logger
	Ctx context.Context // cancelled at shutdown
	Now func() time.Time

	bounds boundaryKeeper // owned by the leader loop
}
