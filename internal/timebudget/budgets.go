// Package timebudget limits the time of background work that evaluates a user's expressions, such as
// transforms and star-trees. No statement timeout applies to that work. The package also suspends work that keeps
// crashing the process.
package timebudget

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"
)

const (
	// reserve is the overtime that a full budget permits.
	reserve = 10 * time.Second
	// refillFactor is the time that a budget takes to regain one unit of time. In the long run, overtime
	// therefore takes at most 5% of a core.
	refillFactor = 20
	// tick is the unit in which overtime is counted. A suspension of the process costs a call only one tick.
	tick = 100 * time.Millisecond
)

// ErrExhausted is returned for work that was canceled or not started because its budget is exhausted.
var ErrExhausted = errors.New("the time budget is exhausted")

// Key identifies a budget. Version describes the table's expressions, so that corrected expressions start
// with a full budget.
type Key struct {
	Table   uint32
	Version string
}

// Budgets holds a token bucket for each key. Each piece of work has an allowance in proportion to its input,
// and only the time beyond that (overtime) is taken from the bucket. Budgets is safe for concurrent use.
// The zero value is ready to use, and nil imposes no limit.
type Budgets struct {
	// Crashes, if set, guards all work. Run can then also fail with ErrCrashed.
	Crashes *CrashGuard

	mu      sync.Mutex
	buckets map[Key]bucket // a missing bucket is full
}

type bucket struct {
	fullAt    time.Time
	exhausted bool // no work may start before fullAt
}

// Run calls work, and cancels its context if the budget runs out. It then returns ErrExhausted, unless work
// succeeds anyway. Further calls fail at once until the budget has refilled.
func (b *Budgets) Run(ctx context.Context, key Key, allowance time.Duration, work func(context.Context) error) error {
	if b == nil {
		return work(ctx)
	}
	if err := b.Check(key); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	overtime := time.AfterFunc(allowance, func() {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-time.After(tick):
				if !b.takeTick(key, allowance) {
					cancel(ErrExhausted)
				}
			}
		}
	})
	defer overtime.Stop()
	err := b.Crashes.Run(key, func() error { return work(ctx) })
	if err != nil && errors.Is(context.Cause(ctx), ErrExhausted) {
		return ErrExhausted
	}
	return err
}

// Check returns the error with which Run would fail at once, or nil.
func (b *Budgets) Check(key Key) error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if x := b.buckets[key]; x.exhausted && time.Now().Before(x.fullAt) {
		return ErrExhausted
	}
	return b.Crashes.check(key)
}

// takeTick charges one tick, and reports whether the work may continue. Canceled work has achieved
// nothing, so it is charged its allowance too.
func (b *Budgets) takeTick(key Key, allowance time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(b.buckets, func(_ Key, x bucket) bool { return !now.Before(x.fullAt) })
	x, ok := b.buckets[key]
	if !ok {
		x.fullAt = now
	}
	x.fullAt = x.fullAt.Add(tick * refillFactor)
	if x.fullAt.Sub(now) > reserve*refillFactor {
		x = bucket{fullAt: x.fullAt.Add(allowance * refillFactor), exhausted: true}
	}
	if b.buckets == nil {
		b.buckets = map[Key]bucket{}
	}
	b.buckets[key] = x
	return !x.exhausted
}
