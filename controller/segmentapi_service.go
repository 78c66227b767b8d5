package controller

import (
	"log/slog"
	"slices"
	"time"
)

// segmentapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type segmentapiService struct {
	Cluster  *clusterService
	Liveness *livenessService
	Proxy    *proxyService
	Reporter *reporterService
	Offsets  *offsetsService
	Resolve  *resolveService

	Log *slog.Logger
	Now func() time.Time
}

// Routes returns the routes of this package.
func (h *segmentapiService) Routes() []route {
	return slices.Concat(
		h.segmentRoutes(),
		h.reloadRoutes(),
		h.statusRoutes(),
		h.careRoutes(),
		h.indexRoutes(),
		h.zkRoutes(),
	)
}
