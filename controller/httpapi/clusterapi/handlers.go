package clusterapi

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/auditlog"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/liveness"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/controller/tables"
)

// ClusterapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type ClusterapiService struct {
	Cluster   *proposer.ClusterService
	Liveness  *liveness.LivenessService
	Members   *members.MembersService
	Authz     *authz.AuthzService
	Proxy     *proxy.ProxyService
	Placement *placement.PlacementService
	Reporter  *status.ReporterService
	Tables    *tables.TablesService
	AuditLog  *auditlog.AuditlogService
	Resolve   *httpapi.ResolveService
	SQL       *httpapi.SQLService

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
func (h *ClusterapiService) Routes() []httpapi.Route {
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
