// Package feed ingests the stream of a table that SQL also writes to: a temporal table or a
// writable upsert table. Such a table needs one order over all its rows. One replica, the feeder,
// therefore reads every partition and commits micro-batches to the table's write partition, just as
// a broker commits SQL writes.
//
// The election of the feeder is best effort, and two feeders at once are safe. Each commit names
// its offset ranges, and the Raft log accepts it only if they start where the previous commit
// ended. A feeder whose commit is rejected restarts from the committed offsets.
//
// feeder.staging is held during block I/O, and feedStatus.mu only for bookkeeping. They are never
// held together.
package feed

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// Service holds what the feeders of all tables on a server share.
type Service struct {
	// These default to the constants of the same names. Tests lower them before the start.
	MaxBufferedBytes                                 int64
	ElectionInterval, FailoverAfter, RecheckInterval time.Duration

	// Execute runs a fragment on this server. It must be set before the first feed starts.
	Execute func(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error)

	// Sessions is the number of running sessions, which a draining server waits for.
	Sessions atomic.Int32

	env               *instance.Env
	peers             *peer.Pool
	writes            *writelog.Store
	discoveryInterval time.Duration
}

// New returns a service whose feeders list partitions every discoveryInterval.
func New(env *instance.Env, pool *peer.Pool, writes *writelog.Store, discoveryInterval time.Duration) *Service {
	return &Service{
		MaxBufferedBytes: maxBufferedBytes, ElectionInterval: electionInterval, FailoverAfter: failoverAfter, RecheckInterval: recheckInterval,
		env: env, peers: pool, writes: writes, discoveryInterval: discoveryInterval,
	}
}

// Feed is the feed of one table. It outlives feeder sessions and is safe for concurrent use.
type Feed struct {
	*streams.Table
	env      *instance.Env
	svc      *Service
	events   ingest.Events
	appended func(table uint32) uint64
	status   feedStatus
}

// NewFeed returns a feed that is idle until Run. events receives the notifications of its source.
// appended provides backpressure: it returns how far the local consumer of the write partition has
// read, or 0 if there is none.
func (s *Service) NewFeed(t *streams.Table, events ingest.Events, appended func(table uint32) uint64) *Feed {
	return &Feed{Table: t, env: s.env, svc: s, events: events, appended: appended}
}

// Unreachable reports whether the stream has been unresponsive for long enough to fail over.
func (fd *Feed) Unreachable() bool { return fd.status.unreachable(fd.svc.FailoverAfter) }

// PendingErrors returns the rejected records that are not stored in any segment yet.
func (fd *Feed) PendingErrors() []segment.RowError {
	return fd.status.pendingRejected(writelog.RejectedRecords{}).List
}

// StartError returns why no partition has been read and since when (Unix µs), or "" if one has.
func (fd *Feed) StartError() (why string, since int64) { return fd.status.startError() }
