package controller

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

// clusterapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type clusterapiService struct {
	Cluster   *clusterService
	Liveness  *livenessService
	Members   *membersService
	Authz     *authzService
	Proxy     *proxyService
	Placement *placementService
	Reporter  *reporterService
	Tables    *tablesService
	AuditLog  *auditlogService
	Resolve   *resolveService
	SQL       *sqlService

	Log           *slog.Logger
	Started       time.Time
	Health        func() (components map[string]string, ready bool)
	PeriodicTasks func() map[string]func(context.Context) error
	ID            string
	DataDir       string
	AdvertiseHTTP string
	AdvertiseGRPC string
	AdvertiseRaft string
	Demo          bool
	Version       string
	Lease         time.Duration
	LoadExpiry    time.Duration
	RetiredKeep   time.Duration
	Now           func() time.Time
	TableNames    func(sql string) ([]string, error)
	QueryOffset   func(sql string) int
}

// Routes returns the routes of this package.
func (h *clusterapiService) Routes() []route {
	return slices.Concat(
		h.clusterRoutes(),
		h.summaryRoutes(),
		h.eventRoutes(),
		h.auditRoutes(),
		h.activityRoutes(),
		h.adminRoutes(),
		h.queryRoutes(),
		h.controllerRoutes(),
		h.clusterViewRoutes(),
	)
}
