package controller

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// loadapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type loadapiService struct {
	Cluster *clusterService
	Proxy   *proxyService
	Loads   *loadsService
	Resolve *resolveService

	DeepStore objstore.Store // may be nil

}

// Routes returns the routes of this package.
func (h *loadapiService) Routes() []route {
	return slices.Concat(
		h.loadRoutes(),
		h.fileRoutes(),
		h.replaceRoutes(),
		h.ingestRoutes(),
	)
}
