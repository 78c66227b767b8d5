package controller

import (
	"log/slog"
	"time"
)

// livenessServiceConfig holds the dependencies of Tracker. Options are documented in controller.Config.
type livenessServiceConfig struct {
	Cluster *clusterService

	Log           *slog.Logger
	ID            string
	AdvertiseGRPC string
	Lease         time.Duration
	ForgetAfter   time.Duration
	Now           func() time.Time
}

// livenessService receives heartbeats and reports which instances are alive.
// It is safe for concurrent use.
type livenessService struct {
	livenessServiceConfig
	// leases is meaningful only on the leader.
	leases  *leases
	folders folders
}

// newlivenessService returns a Tracker for cfg. It starts no goroutines.
func newlivenessService(cfg livenessServiceConfig) *livenessService {
	return &livenessService{livenessServiceConfig: cfg, leases: newLeases(cfg.Lease, cfg.Now)}
}
