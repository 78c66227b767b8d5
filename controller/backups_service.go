package controller

import (
	"log/slog"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// backupsService creates and restores manifests.
// Set its exported fields before use; options are documented in controller.Config.
type backupsService struct {
	Cluster *clusterService
	Tables  *tablesService

	Log       *slog.Logger
	DeepStore objstore.Store // may be nil
	Now       func() time.Time
}
