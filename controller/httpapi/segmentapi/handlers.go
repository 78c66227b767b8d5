package segmentapi

import (
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/liveness"
	"github.com/alluviumdb/alluvium/controller/offsets"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/status"
)

// SegmentapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type SegmentapiService struct {
	Cluster  *proposer.ClusterService
	Liveness *liveness.LivenessService
	Proxy    *proxy.ProxyService
	Reporter *status.ReporterService
	Offsets  *offsets.OffsetsService
	Resolve  *httpapi.ResolveService

	Log *slog.Logger
	Now func() time.Time
}

// Routes returns the routes of this package.
func (h *SegmentapiService) Routes() []httpapi.Route {
	return slices.Concat(
		h.segmentRoutes(),
		h.reloadRoutes(),
		h.statusRoutes(),
		h.careRoutes(),
		h.indexRoutes(),
		h.zkRoutes(),
	)
}
