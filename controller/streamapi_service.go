package controller

import (
	"log/slog"
	"slices"
	"time"
)

// streamapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type streamapiService struct {
	Cluster  *clusterService
	Liveness *livenessService
	Reporter *reporterService
	Offsets  *offsetsService
	Resolve  *resolveService

	Log *slog.Logger
	Now func() time.Time
}

// Routes returns the routes of this package.
func (h *streamapiService) Routes() []route {
	return slices.Concat(
		h.consumptionRoutes(),
		h.consumerRoutes(),
	)
}
