package dashboardapi

import (
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/internal/auth"
)

// DashboardapiServiceConfig holds the dependencies of Handlers. Options are documented in controller.Config.
type DashboardapiServiceConfig struct {
	Cluster *proposer.ClusterService
	Authz   *authz.AuthzService
	SQL     *httpapi.SQLService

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
	DashboardapiServiceConfig
	linked chan struct{} // semaphore for the queries of links
}

// NewdashboardapiService returns the Handlers for cfg. It starts no goroutines.
func NewdashboardapiService(cfg DashboardapiServiceConfig) *dashboardapiService {
	return &dashboardapiService{DashboardapiServiceConfig: cfg, linked: make(chan struct{}, linkQueries)}
}

// Routes returns the routes of this package.
func (h *dashboardapiService) Routes() []httpapi.Route {
	return slices.Concat(
		h.dashboardRoutes(),
	)
}
