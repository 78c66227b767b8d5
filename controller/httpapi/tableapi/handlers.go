// Package tableapi serves the endpoints for schemas and tables, including their versions, backups,
// encryption keys and time boundaries, and declarative apply.
package tableapi

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// Handlers implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type Handlers struct {
	Cluster    *proposer.Proposer
	Authz      *authz.Authorizer
	Jobs       *jobs.Runner
	Placement  *placement.Manager
	Reporter   *status.Reporter
	Boundaries *tables.Boundaries
	Tables     *tables.Manager
	Encryption *tables.KeyMonitor
	Backups    *recovery.Backups
	Resolve    *httpapi.Resolver

	Log           *slog.Logger
	UploadDir     string
	Keys          *keyring.Ring // encryption keys; nil if encryption is not configured
	KeyCheck      time.Duration
	TempFS        vfs.FS
	Now           func() time.Time
	PreviewRecord func(t *schema.Table, record []byte) (rows []map[string]string, rejection string, err error)
	RenameColumns schema.ExpressionRenamer
	Suggest       func(ctx context.Context, table, path string, stream map[string]string) (*Suggestion, error)
}

// Routes returns the routes of this package.
func (h *Handlers) Routes() []httpapi.Route {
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
