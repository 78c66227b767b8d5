package controller

import (
	"context"
	"log/slog"
	"time"

	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// tablesService validates and applies changes to tables and schemas.
// Set its exported fields before use; options are documented in controller.Config.
type tablesService struct {
	Cluster   *clusterService
	Liveness  *livenessService
	Authz     *authzService
	Placement *placementService

	Log           *slog.Logger
	Ctx           context.Context // cancelled at shutdown
	DeepStore     objstore.Store  // may be nil
	Keys          *keyring.Ring   // may be nil
	Now           func() time.Time
	CheckTable    func(*schema.Table) error
	TableNames    func(sql string) ([]string, error)
	RenameColumns schema.ExpressionRenamer
	ReadsOnly     func(sql string) bool
}
