package controller

import (
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/auth"
)

// dashboardapiServiceConfig holds the dependencies of Handlers. Options are documented in controller.Config.
type dashboardapiServiceConfig struct {
	Cluster *clusterService
	Authz   *authzService
	SQL     *sqlService

	Log        *slog.Logger
	Gate       *auth.Gate
	Secret     string
	Now        func() time.Time
	TableNames func(sql string) ([]string, error)
	ReadsOnly  func(sql string) bool
}

// dashboardapiService implements this package's routes.
// It is safe for concurrent use.
type dashboardapiService struct {
	dashboardapiServiceConfig
	linked chan struct{} // semaphore for the queries of links
}

// newdashboardapiService returns the Handlers for cfg. It starts no goroutines.
func newdashboardapiService(cfg dashboardapiServiceConfig) *dashboardapiService {
	return &dashboardapiService{dashboardapiServiceConfig: cfg, linked: make(chan struct{}, linkQueries)}
}

// Routes returns the routes of this package.
func (h *dashboardapiService) Routes() []route {
	return slices.Concat(
		h.dashboardRoutes(),
	)
}
