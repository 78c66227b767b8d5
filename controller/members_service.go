package controller

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// membersService adds and removes Raft members.
// Set its exported fields before use; options are documented in controller.Config.
type membersService struct {
	Cluster  *clusterService
	Liveness *livenessService

	Log           *slog.Logger
	Ctx           context.Context // cancelled at shutdown
	ID            string
	AdvertiseHTTP string
	AdvertiseGRPC string
	AdvertiseRaft string
	Peers         map[string]string
	Others        []string
	Lease         time.Duration
	Now           func() time.Time

	guests   guests
	removing sync.Mutex             // serializes removals
	outside  atomic.Pointer[string] // why this controller has no leader
}
