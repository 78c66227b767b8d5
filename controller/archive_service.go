package controller

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// archiveService maintains the copy of the cluster state in the deep store.
// Set its exported fields before use; options are documented in controller.Config.
type archiveService struct {
	Cluster    *clusterService
	Encryption *encryptionService

	Log       *slog.Logger
	UploadDir string
	Secret    string
	DeepStore objstore.Store // may be nil
	TempFS    vfs.FS
	Now       func() time.Time

	recovery     recoveryPoint
	wipedArchive atomic.Uint64
}
