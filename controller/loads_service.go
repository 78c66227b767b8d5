package controller

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// loadsServiceConfig holds the dependencies of Manager. Options are documented in controller.Config.
type loadsServiceConfig struct {
	Cluster    *clusterService
	Liveness   *livenessService
	Authz      *authzService
	Proxy      *proxyService
	Usage      *usageService
	Boundaries *boundariesService
	Encryption *encryptionService

	Log              *slog.Logger
	UploadDir        string
	Secret           string
	DeepStore        objstore.Store // may be nil
	TempFS           vfs.FS
	LoadExpiry       time.Duration
	Now              func() time.Time
	TableNames       func(sql string) ([]string, error)
	WithDefaultLimit func(sql string, limit int64) string
	BuildFile        func(ctx context.Context, l *FileLoad) (names, unused []string, err error)
	FindPartitions   func(fsys vfs.FS, path string, t *schema.Table) (map[uint32]*segment.Partitions, error)
	OpenFile         func(ctx context.Context, uri string) (io.ReadCloser, error)
	FindFiles        func(ctx context.Context, s schema.BatchSource) ([]BatchFile, error)
}

// loadsService begins, stages, commits and aborts loads.
// It is safe for concurrent use.
type loadsService struct {
	loadsServiceConfig
	uploads chan struct{} // semaphore for uploads
}

// newloadsService returns a Manager for cfg. It starts no goroutines.
func newloadsService(cfg loadsServiceConfig) *loadsService {
	return &loadsService{loadsServiceConfig: cfg, uploads: make(chan struct{}, maxUploads)}
}
