package controller

import "log/slog"

// offsetsService moves the stream offsets of tables.
// Set its exported fields before use; options are documented in controller.Config.
type offsetsService struct {
	Cluster  *clusterService
	Liveness *livenessService

	Log *slog.Logger
}
