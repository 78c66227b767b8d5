package controller

import (
	"log/slog"
	"time"

	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// encryptionService tracks the status of encryption keys and locks tables accordingly.
// Set its exported fields before use; options are documented in controller.Config.
type encryptionService struct {
	Cluster *clusterService
	Tables  *tablesService

	Log        *slog.Logger
	ID         string
	DeepStore  objstore.Store // may be nil
	Keys       *keyring.Ring  // may be nil
	KeyCheck   time.Duration
	TableNames func(sql string) ([]string, error)

	keys keySurvey
}
