package controller

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/auth"
)

// serverService holds the dependencies of the middleware that wraps every route.
// Set its exported fields before use; options are documented in controller.Config.
type serverService struct {
	Cluster *clusterService
	Resolve *resolveService

	Log            *slog.Logger
	Gate           *auth.Gate
	Recorder       *audit.Recorder
	Requests       *prometheus.CounterVec   // by route and status
	RequestSeconds *prometheus.HistogramVec // by route

}
