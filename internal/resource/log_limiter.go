package resource

import (
	"context"
	"maps"
	"sync"
	"time"
)

const (
	// A user may append logBurstBytes at once, and logBytesPerSecond in the long run.
	logBytesPerSecond = 512 << 10
	logBurstBytes     = 8 << 20
	// CatalogChangeBytes is what a change to a role or an object costs in addition to its size, because
	// every node updates its catalog.
	CatalogChangeBytes = 16 << 10
)

// LogLimiter limits the rate at which each user appends to the controllers' Raft log, with a token
// bucket. It is safe for concurrent use, and the zero value is ready to use.
type LogLimiter struct {
	mu      sync.Mutex
	fullAt  map[string]time.Time // when each user's bucket will have refilled
	sweepAt int                  // full buckets are evicted when fullAt reaches this size
}

// Charge takes bytes from a user's bucket, even if that overdraws it. It returns the time until the
// bucket is no longer overdrawn.
func (l *LogLimiter) Charge(user string, bytes int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.fullAt == nil {
		l.fullAt = map[string]time.Time{}
	}
	if len(l.fullAt) >= l.sweepAt {
		maps.DeleteFunc(l.fullAt, func(_ string, at time.Time) bool { return at.Before(now) })
		l.sweepAt = 2*len(l.fullAt) + 64
	}
	untilFull := max(l.fullAt[user].Sub(now), 0) + refillTime(bytes)
	l.fullAt[user] = now.Add(untilFull)
	return untilFull - refillTime(logBurstBytes)
}

func refillTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / logBytesPerSecond
}

// Wait blocks until a user may append bytes. It fails with the cause of ctx, and then charges nothing.
func (l *LogLimiter) Wait(ctx context.Context, user string, bytes int) error {
	delay := l.Charge(user, bytes)
	if delay <= 0 {
		return nil
	}
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		l.Charge(user, -bytes)
		return context.Cause(ctx)
	}
}
