// Package streamapi serves the endpoints that inspect, pause, resume and reposition stream
// ingestion.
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

// Handlers implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type Handlers struct {
	Cluster  *proposer.Proposer
	Liveness *liveness.Tracker
	Reporter *status.Reporter
	Offsets  *offsets.OffsetMover
	Resolve  *httpapi.Resolver

	Log *slog.Logger
	Now func() time.Time
}

// Routes returns the routes of this package.
func (h *Handlers) Routes() []httpapi.Route {
	return slices.Concat(
		h.consumptionRoutes(),
		h.consumerRoutes(),
	)
}
