package controller

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// tableapiService implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type tableapiService struct {
	Cluster    *clusterService
	Authz      *authzService
	Jobs       *jobsService
	Placement  *placementService
	Reporter   *reporterService
	Boundaries *boundariesService
	Tables     *tablesService
	Encryption *encryptionService
	Backups    *backupsService
	Resolve    *resolveService

	Log           *slog.Logger
	UploadDir     string
	DeepStore     objstore.Store // may be nil
	Keys          *keyring.Ring  // may be nil
	KeyCheck      time.Duration
	TempFS        vfs.FS
	Now           func() time.Time
	PreviewRecord func(t *schema.Table, record []byte) (rows []map[string]string, rejection string, err error)
	RenameColumns schema.ExpressionRenamer
	Suggest       func(ctx context.Context, table, path string, stream map[string]string) (*Suggestion, error)
}

// Routes returns the routes of this package.
func (h *tableapiService) Routes() []route {
	return slices.Concat(
		h.schemaRoutes(),
		h.tableRoutes(),
		h.backupRoutes(),
		h.suggestRoutes(),
		h.versionRoutes(),
		h.applyRoutes(),
		h.boundaryRoutes(),
		h.disableRoutes(),
		h.keyRoutes(),
		h.logicalRoutes(),
	)
}
