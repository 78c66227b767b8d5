package controller

import (
	"context"
	"time"
)

// reporterService computes the size, health and load of the cluster.
// Set its exported fields before use; options are documented in controller.Config.
type reporterService struct {
	Cluster  *clusterService
	Liveness *livenessService
	Proxy    *proxyService

	Ctx    context.Context // cancelled at shutdown
	Secret string
	Now    func() time.Time

	activity  activityHistory
	summaries summaries
	sums      tableSums
}
