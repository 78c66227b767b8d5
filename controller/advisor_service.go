package controller

import "time"

// advisorService recommends replica counts for autoscalers.
// Set its exported fields before use; options are documented in controller.Config.
type advisorService struct {
	Cluster  *clusterService
	Liveness *livenessService

	Lease time.Duration
	Now   func() time.Time

	scaling scaling
}
