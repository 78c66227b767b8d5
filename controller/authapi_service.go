package controller

import (
	"log/slog"
	"slices"

	"github.com/alluviumdb/alluvium/internal/auth"
)

// authapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type authapiService struct {
	Cluster *clusterService
	Authz   *authzService

	Log  *slog.Logger
	Gate *auth.Gate
}

// Routes returns the routes of this package.
func (h *authapiService) Routes() []route {
	return slices.Concat(
		h.userRoutes(),
		h.roleRoutes(),
		h.sessionRoutes(),
	)
}
