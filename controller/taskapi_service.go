package controller

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// taskapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type taskapiService struct {
	Cluster    *clusterService
	Liveness   *livenessService
	Authz      *authzService
	Proxy      *proxyService
	Jobs       *jobsService
	Boundaries *boundariesService
	Loads      *loadsService
	GC         *gcService
	Subtasks   *subtasksService
	Resolve    *resolveService

	Now            func() time.Time
	CheckCondition func(t *schema.Table, where string) error
}

// Routes returns the routes of this package.
func (h *taskapiService) Routes() []route {
	return slices.Concat(
		h.jobRoutes(),
		h.taskRoutes(),
	)
}
