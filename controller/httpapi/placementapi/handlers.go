package placementapi

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/liveness"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/proposer"
)

// PlacementapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type PlacementapiService struct {
	Cluster   *proposer.ClusterService
	Liveness  *liveness.LivenessService
	Jobs      *jobs.JobsService
	Placement *placement.PlacementService
	Advisor   *placement.AdvisorService
	Resolve   *httpapi.ResolveService

	Now func() time.Time
}

// Routes returns the routes of this package.
func (h *PlacementapiService) Routes() []httpapi.Route {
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
