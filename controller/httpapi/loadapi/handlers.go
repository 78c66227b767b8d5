// Package loadapi serves the endpoints for batch loads, file ingestion, and segment upload,
// download and replacement.
package loadapi

import (
	"slices"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// Handlers implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type Handlers struct {
	Cluster *proposer.Proposer
	Proxy   *proxy.Client
	Loads   *loads.Manager
	Resolve *httpapi.Resolver

	DeepStore objstore.Store // may be nil

}

// Routes returns the routes of this package.
func (h *Handlers) Routes() []httpapi.Route {
	return slices.Concat(
		h.loadRoutes(),
		h.fileRoutes(),
		h.replaceRoutes(),
		h.ingestRoutes(),
	)
}
