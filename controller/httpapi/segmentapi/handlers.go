// Package segmentapi serves the endpoints that list, inspect, reload, repair and delete segments,
// and emulates Pinot's ZooKeeper tree.
package segmentapi

import (
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/httpapi"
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
	GC       *gc.Collector
	Liveness *members.Tracker
	Proxy    *proxy.Client
	Reporter *status.Reporter
	Offsets  *tables.OffsetMover
	Resolve  *httpapi.Resolver

	DeepStore objstore.Store
	Log       *slog.Logger
	Now       func() time.Time
}

// Routes returns the routes of this package.
func (h *Handlers) Routes() []httpapi.Route {
	return slices.Concat(
		h.segmentRoutes(),
		h.reloadRoutes(),
		h.statusRoutes(),
		h.repairRoutes(),
		h.indexRoutes(),
		h.zkRoutes(),
	)
}
