package write

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// minDelayedBytes is the encoded size from which a commit's rows for one table can delay it. The cost of smaller
	// commits limits their rate.
	minDelayedBytes = 64 << 10
	// maxDelay limits the wait of a commit, because writes must not depend on the servers' health.
	maxDelay = 10 * time.Second
	// backlogPoll is how often a delayed commit checks its tables.
	backlogPoll = 50 * time.Millisecond
)

// Backpressure delays large commits to a table whose servers have fallen behind the earlier ones. A query waits until a
// server has appended all committed rows, so without it a fast writer would delay queries more and more. All waiting
// commits proceed together, so the backlog still grows with the number of writers.
//
// It is safe for concurrent use.
type Backpressure struct {
	backlogged func(table uint32) bool
	delayed    prometheus.Counter
}

// NewBackpressure returns a Backpressure that delays commits while backlogged returns true for the ID of one of their
// tables. reg may be nil.
func NewBackpressure(backlogged func(table uint32) bool, reg prometheus.Registerer) *Backpressure {
	b := &Backpressure{backlogged: backlogged, delayed: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "alluvium_broker_write_delay_seconds_total",
		Help: "Time that large SQL writes have waited for the servers to catch up with the earlier commits to their table.",
	})}
	if reg != nil {
		reg.MustRegister(b.delayed)
	}
	return b
}

// AwaitBacklog implements txn.Writer.
func (b *Backpressure) AwaitBacklog(ctx context.Context, blocks []*pb.WriteBlock) error {
	added := map[uint32]uint64{}
	for _, block := range blocks {
		added[block.TableId] += block.Bytes
	}
	start := time.Now()
	for table, bytes := range added {
		for bytes >= minDelayedBytes && b.backlogged(table) && time.Since(start) < maxDelay {
			if !retry.Sleep(ctx, backlogPoll) {
				return context.Cause(ctx)
			}
			b.delayed.Add(backlogPoll.Seconds())
		}
	}
	return nil
}
