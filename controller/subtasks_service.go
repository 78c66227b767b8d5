package controller

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/controller/tasks"
)

// subtasksServiceConfig holds the dependencies of Scheduler. Options are documented in controller.Config.
type subtasksServiceConfig struct {
	Cluster  *clusterService
	Liveness *livenessService
	Jobs     *jobsService
	Loads    *loadsService
	GC       *gcService

	Log              *slog.Logger
	Attempts         *prometheus.CounterVec // by task type and result
	ReplacedSegments *prometheus.CounterVec // by task type
	Lease            time.Duration
	TasksPeriod      time.Duration
	Now              func() time.Time
}

// subtasksService starts background tasks and leases their subtasks to minions.
// It is safe for concurrent use.
type subtasksService struct {
	subtasksServiceConfig
	// units and planner are soft state of the leader.
	units   tasks.Leases
	planner *tasks.Planner
}

// newsubtasksService returns a Scheduler for cfg. It starts no goroutines.
func newsubtasksService(cfg subtasksServiceConfig) *subtasksService {
	return &subtasksService{subtasksServiceConfig: cfg, planner: tasks.NewPlanner()}
}
