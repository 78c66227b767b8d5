// Package ingestapi serves the ingestion endpoints. They inspect, pause, resume and reposition
// stream consumers, run batch loads, and upload, download and replace segments.
package ingestapi

import (
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// Handlers implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type Handlers struct {
	Cluster  *proposer.Proposer
	Liveness *members.Tracker
	Reporter *status.Reporter
	Offsets  *tables.OffsetMover
	Proxy    *proxy.Client
	Loads    *loads.Manager
	Resolve  *httpapi.Resolver

	Log       *slog.Logger
	DeepStore objstore.Store
	Now       func() time.Time
}

// Routes returns the routes of this package.
func (h *Handlers) Routes() []httpapi.Route {
	return slices.Concat(
		h.consumptionRoutes(),
		h.consumerRoutes(),
		h.loadRoutes(),
		h.fileRoutes(),
		h.replaceRoutes(),
		h.ingestRoutes(),
	)
}
