// Package placementapi serves the endpoints for instances, tenants, broker discovery, draining,
// rebalancing and scaling.
package placementapi

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/proposer"
)

// Handlers implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type Handlers struct {
	Cluster   *proposer.Proposer
	Liveness  *members.Tracker
	Jobs      *jobs.Runner
	Placement *placement.Manager
	Advisor   *placement.ScaleAdvisor
	Resolve   *httpapi.Resolver

	Now func() time.Time
}

// Routes returns the routes of this package.
func (h *Handlers) Routes() []httpapi.Route {
	return slices.Concat(
		h.instanceRoutes(),
		h.rebalanceRoutes(),
		h.updateInstanceRoutes(),
		h.tenantRoutes(),
		h.partitionRoutes(),
		h.scaleRoutes(),
		h.registerRoutes(),
		h.tenantPartsRoutes(),
	)
}
