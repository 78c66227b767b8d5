package server

import (
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/segment"
)

// feedService holds what the feeders of all tables on a server share.
type feedService struct {
	// These default to the constants of the same names. Tests lower them before the start.
	maxBufferedBytes                                 int64
	electionInterval, failoverAfter, recheckInterval time.Duration

	// sessions is the number of running sessions, which a draining server waits for.
	sessions atomic.Int32

	env               *serverEnv
	peers             *peers
	writes            *writeStore
	discoveryInterval time.Duration
}

// newFeedService returns a service whose feeders list partitions every discoveryInterval.
func newFeedService(env *serverEnv, pool *peers, writes *writeStore, discoveryInterval time.Duration) *feedService {
	return &feedService{
		maxBufferedBytes: maxBufferedBytes, electionInterval: electionInterval, failoverAfter: failoverAfter, recheckInterval: recheckInterval,
		env: env, peers: pool, writes: writes, discoveryInterval: discoveryInterval,
	}
}

// feedTable is the feed of one table. It outlives feeder sessions and is safe for concurrent use.
type feedTable struct {
	*streamTable
	env      *serverEnv
	svc      *feedService
	events   ingest.Events
	appended func(table uint32) uint64
	status   feedStatus
}

// newTable returns a feed that is idle until Run. events receives the notifications of its source.
// appended provides backpressure: it returns how far the local consumer of the write partition has
// read, or 0 if there is none.
func (s *feedService) newTable(t *streamTable, events ingest.Events, appended func(table uint32) uint64) *feedTable {
	return &feedTable{streamTable: t, env: s.env, svc: s, events: events, appended: appended}
}

// unreachable reports whether the stream has been unresponsive for long enough to fail over.
func (rt *feedTable) unreachable() bool { return rt.status.unreachable(rt.svc.failoverAfter) }

// pendingErrors returns the rejected records that are not stored in any segment yet.
func (rt *feedTable) pendingErrors() []segment.RowError {
	return rt.status.pendingRejected(rejectedRecords{}).List
}

// startError returns why no partition has been read and since when (Unix µs), or "" if one has.
func (rt *feedTable) startError() (why string, since int64) { return rt.status.startError() }
