package loadapi

import (
	"slices"

	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// LoadapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type LoadapiService struct {
	Cluster *proposer.ClusterService
	Proxy   *proxy.ProxyService
	Loads   *loads.LoadsService
	Resolve *httpapi.ResolveService

	DeepStore objstore.Store // may be nil

}

// Routes returns the routes of this package.
func (h *LoadapiService) Routes() []httpapi.Route {
	return slices.Concat(
		h.loadRoutes(),
		h.fileRoutes(),
		h.replaceRoutes(),
		h.ingestRoutes(),
	)
}
