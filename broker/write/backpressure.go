package write

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// minDelayedBytes is the size from which a write can be delayed; see txn.BatchSize. The cost of committing
	// smaller writes limits their rate.
	minDelayedBytes = 64 << 10
	// maxDelay limits the wait of each block, because writes must not depend on the servers' health.
	maxDelay = 10 * time.Second
	// backlogPoll is how often a delayed write checks its table.
	backlogPoll = 50 * time.Millisecond
)

// Backpressure delays large writes to a table whose servers have fallen behind its commits. A query waits until a
// server has appended all committed rows, so without it a fast writer would delay queries more and more.
//
// Writes wait before they are staged, where they hold no commit slots. Transactions that have
// already staged their rows commit at once, so the backlog can reach about two commits for each writer.
//
// It is safe for concurrent use. A nil *Backpressure delays nothing.
type Backpressure struct {
	backlogged func(table uint32) bool
	delayed    prometheus.Counter
}

// NewBackpressure returns a Backpressure that delays writes while backlogged returns true for their table's ID.
// reg may be nil.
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

// wait returns when rows may be staged for a table. It fails only if ctx ends.
func (b *Backpressure) wait(ctx context.Context, table uint32, rows *column.Batch) error {
	if b == nil || txn.BatchSize(rows) < minDelayedBytes {
		return nil
	}
	for start := time.Now(); b.backlogged(table) && time.Since(start) < maxDelay; {
		if !retry.Sleep(ctx, backlogPoll) {
			return context.Cause(ctx)
		}
		b.delayed.Add(backlogPoll.Seconds())
	}
	return nil
}
