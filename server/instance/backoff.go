package instance

import (
	"context"
	"time"
)

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Backoff produces exponential retry delays from 50 ms to 5 s.
type Backoff struct{ n int }

// Next returns the delay before the next retry.
func (b *Backoff) Next() time.Duration {
	d := min(50*time.Millisecond<<min(b.n, 8), 5*time.Second)
	b.n++
	return d
}

// Reset returns to the shortest delay.
func (b *Backoff) Reset() { b.n = 0 }
