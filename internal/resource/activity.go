package resource

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Activity records whether a statement or a fragment is computing, as opposed to waiting. Account.MarkActive marks
// it, so it notices all work that can be canceled. It is safe for concurrent use.
type Activity struct {
	marked atomic.Bool // since the last call of Sample

	mu              sync.Mutex // guards the fields below
	sampled, active time.Time
}

type activityKey struct{}

// WithActivity returns a context whose accounts mark a.
func WithActivity(ctx context.Context, a *Activity) context.Context {
	return context.WithValue(ctx, activityKey{}, a)
}

func mark(active *atomic.Bool) {
	if !active.Load() { // an unconditional store would make the statement's workers contend
		active.Store(true)
	}
}

// Sample returns the latest time after which work is known to have been done, or the zero time. Marks carry no time,
// because they must be cheap. The result is therefore the time of an earlier call.
func (a *Activity) Sample() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if a.marked.Swap(false) {
		a.active = a.sampled
	}
	a.sampled = now
	return a.active
}
