package controller

import (
	"slices"
	"time"
)

// placementapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type placementapiService struct {
	Cluster   *clusterService
	Liveness  *livenessService
	Jobs      *jobsService
	Placement *placementService
	Advisor   *advisorService
	Resolve   *resolveService

	Now func() time.Time
}

// Routes returns the routes of this package.
func (h *placementapiService) Routes() []route {
	return slices.Concat(
		h.instanceRoutes(),
		h.rebalanceRoutes(),
		h.tuneRoutes(),
		h.tenantRoutes(),
		h.partsRoutes(),
		h.scaleRoutes(),
		h.announceRoutes(),
		h.tenantPartsRoutes(),
	)
}
