// Package taskapi serves the endpoints for jobs, background tasks, purges and wipes.
package taskapi

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/subtasks"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Handlers implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type Handlers struct {
	Cluster    *proposer.Proposer
	Liveness   *members.Tracker
	Authz      *authz.Authorizer
	Proxy      *proxy.Client
	Jobs       *jobs.Runner
	Boundaries *tables.Boundaries
	Loads      *loads.Manager
	GC         *gc.Collector
	Subtasks   *subtasks.Scheduler
	Resolve    *httpapi.Resolver

	Now              func() time.Time
	ConditionColumns func(t *schema.Table, where string) (map[string]uint32, error)
}

// Routes returns the routes of this package.
func (h *Handlers) Routes() []httpapi.Route {
	return slices.Concat(
		h.jobRoutes(),
		h.taskRoutes(),
	)
}
