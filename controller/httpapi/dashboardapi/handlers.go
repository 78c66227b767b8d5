// Package dashboardapi serves the endpoints for dashboards, saved queries, share links and API
// tokens.
//
// A document is a dashboard or a saved query. A share link is a signed, expiring URL that lets
// anyone view one dashboard without logging in.
package dashboardapi

import (
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Config holds the dependencies of the handlers. Options are documented in controller.Config.
type Config struct {
	Cluster *proposer.Proposer
	Authz   *authz.Authorizer
	SQL     *httpapi.SQLProxy

	Log        *slog.Logger
	Gate       *auth.Gate
	Secret     string
	Now        func() time.Time
	TableNames func(sql string) ([]string, error)
	ReadsOnly  func(sql string) bool
}

// handlers implements this package's routes.
// It is safe for concurrent use.
type handlers struct {
	Config
	linkQueue *resource.AdmissionQueue // for the queries of share links
	// saving serializes the check of the limits on documents with the write that they allow.
	saving *semaphore.Weighted
}

// New returns the handlers for cfg. It starts no goroutines.
func New(cfg Config) *handlers {
	return &handlers{Config: cfg, linkQueue: resource.NewAdmissionQueue(), saving: semaphore.NewWeighted(1)}
}

// Routes returns the routes of this package.
func (h *handlers) Routes() []httpapi.Route {
	return slices.Concat(
		h.dashboardRoutes(),
	)
}
