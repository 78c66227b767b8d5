package controller

import (
	"log/slog"
	"time"

	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/audit/sink"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// auditlogService archives, reads and forwards the audit log.
// Set its exported fields before use; options are documented in controller.Config.
type auditlogService struct {
	Cluster  *clusterService
	Liveness *livenessService

	Log        *slog.Logger
	Recorder   *audit.Recorder
	Lease      time.Duration
	DeepStore  objstore.Store // may be nil
	AuditSinks sink.Options
	Now        func() time.Time

	auditFaults auditFaults
}
