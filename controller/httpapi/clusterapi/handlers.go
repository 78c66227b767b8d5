// Package clusterapi serves the cluster-wide endpoints: health, status, settings, controllers,
// events, the audit log and queries.
package clusterapi

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/auditlog"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/controller/tables"
)

// Handlers implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type Handlers struct {
	Cluster   *proposer.Proposer
	Liveness  *members.Tracker
	Members   *members.Voters
	Authz     *authz.Authorizer
	Proxy     *proxy.Client
	Placement *placement.Manager
	Reporter  *status.Reporter
	Tables    *tables.Manager
	AuditLog  *auditlog.Manager
	Resolve   *httpapi.Resolver
	SQL       *httpapi.SQLProxy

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
	Now           func() time.Time
	TableNames    func(sql string) ([]string, error)
	QueryOffset   func(sql string) int
}

// Routes returns the routes of this package.
func (h *Handlers) Routes() []httpapi.Route {
	return slices.Concat(
		h.clusterRoutes(),
		h.summaryRoutes(),
		h.eventRoutes(),
		h.auditRoutes(),
		h.activityRoutes(),
		h.adminRoutes(),
		h.queryRoutes(),
		h.controllerRoutes(),
		h.compatRoutes(),
	)
}
