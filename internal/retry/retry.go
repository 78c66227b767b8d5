// Package retry provides cancellable sleeps and exponential backoff. Callers keep their own loops,
// because they differ in which errors they retry and in what else ends a wait.
package retry

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"
)

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool { return Wait(ctx, d) == nil }

// Wait waits for d. It returns ctx.Err() if ctx is done first.
func Wait(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Delay returns first doubled n times, capped at limit. n must not be negative.
func Delay(n int, first, limit time.Duration) time.Duration {
	if first > limit>>n { // first<<n could overflow
		return limit
	}
	return first << n
}

// Jitter returns a random duration within a quarter of d, so that callers that failed together do not retry together.
func Jitter(d time.Duration) time.Duration { return d - d/4 + rand.N(d/2+1) }

// Backoff produces delays that double from Min to Max, without jitter. It is not safe for
// concurrent use.
type Backoff struct {
	Min time.Duration // 50 ms if zero
	Max time.Duration // 5 s if zero
	n   int
}

// Next returns the delay before the next retry.
func (b *Backoff) Next() time.Duration {
	b.n++
	return Delay(b.n-1, cmp.Or(b.Min, 50*time.Millisecond), cmp.Or(b.Max, 5*time.Second))
}

// Reset returns to the shortest delay.
func (b *Backoff) Reset() { b.n = 0 }
