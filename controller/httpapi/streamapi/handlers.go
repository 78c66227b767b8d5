package streamapi

import (
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/liveness"
	"github.com/alluviumdb/alluvium/controller/offsets"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/status"
)

// StreamapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type StreamapiService struct {
	Cluster  *proposer.ClusterService
	Liveness *liveness.LivenessService
	Reporter *status.ReporterService
	Offsets  *offsets.OffsetsService
	Resolve  *httpapi.ResolveService

	Log *slog.Logger
	Now func() time.Time
}

// Routes returns the routes of this package.
func (h *StreamapiService) Routes() []httpapi.Route {
	return slices.Concat(
		h.consumptionRoutes(),
		h.consumerRoutes(),
	)
}
