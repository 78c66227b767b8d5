package taskapi

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/liveness"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/subtasks"
	"github.com/alluviumdb/alluvium/controller/timeboundary"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TaskapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type TaskapiService struct {
	Cluster    *proposer.ClusterService
	Liveness   *liveness.LivenessService
	Authz      *authz.AuthzService
	Proxy      *proxy.ProxyService
	Jobs       *jobs.JobsService
	Boundaries *timeboundary.BoundariesService
	Loads      *loads.LoadsService
	GC         *gc.GcService
	Subtasks   *subtasks.SubtasksService
	Resolve    *httpapi.ResolveService

	Now            func() time.Time
	CheckCondition func(t *schema.Table, where string) error
}

// Routes returns the routes of this package.
func (h *TaskapiService) Routes() []httpapi.Route {
	return slices.Concat(
		h.jobRoutes(),
		h.taskRoutes(),
	)
}
