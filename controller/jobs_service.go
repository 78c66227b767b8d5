package controller

import "log/slog"

// jobsService starts, steps and cancels jobs.
// Set its exported fields before use; options are documented in controller.Config.
type jobsService struct {
	Cluster *clusterService

	Log *slog.Logger

	jobs jobSteps
}
