package controller

import (
	"log/slog"
	"time"

	"github.com/alluviumdb/alluvium/internal/metering"
)

// usageService meters storage and enforces storage quotas.
// Set its exported fields before use; options are documented in controller.Config.
type usageService struct {
	Cluster  *clusterService
	Authz    *authzService
	Reporter *reporterService

	Log   *slog.Logger
	Meter *metering.Meter // may be nil
	Now   func() time.Time
}
