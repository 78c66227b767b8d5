package peers

import (
	"sync/atomic"
	"time"
)

const (
	// hedgeShare limits the extra load from hedging to one hedged request per hedgeShare ordinary
	// requests.
	hedgeShare = 20
	// hedgeBurst is the number of hedges that the budget can accumulate.
	hedgeBurst = 10
	hedgeUnit  = hedgeShare
	// minHedge is the minimum hedge delay. unknownHedge is the delay while there are too few
	// latency samples.
	minHedge     = 5 * time.Millisecond
	unknownHedge = 200 * time.Millisecond
	// MaxHedge is the largest hedge delay. Requests that normally take longer are too expensive to
	// duplicate.
	MaxHedge = 2 * time.Second
	// minSamples is the number of latency samples that a Kind of request needs before its
	// percentiles are used.
	minSamples = 32
	// PingAfter is how long a request may run before its server is pinged.
	PingAfter = 200 * time.Millisecond
)

// HedgeDelay returns how long to wait before hedging a request: the p99 latency of its kind.
func (f *Fleet) HedgeDelay(kind Kind) time.Duration {
	u := f.kinds.of(kind).percentiles()
	if u.n < minSamples {
		return unknownHedge
	}
	return max(u.p99, minHedge)
}

// budget is a token bucket that limits hedges to a fraction of all requests.
type budget struct{ left atomic.Int64 }

// earn adds the tokens for one ordinary request to the budget.
func (b *budget) earn() {
	if b.left.Load() < hedgeBurst*hedgeUnit {
		b.left.Add(1)
	}
}

// spend takes the tokens for one hedge and reports whether they were available.
func (b *budget) spend() bool {
	for {
		n := b.left.Load()
		if n < hedgeUnit {
			return false
		}
		if b.left.CompareAndSwap(n, n-hedgeUnit) {
			return true
		}
	}
}

// Reason is why a request is sent to another server.
type Reason uint8

// Reasons for a retry or hedge.
const (
	// AfterFailure means that the previous attempt failed.
	AfterFailure Reason = iota
	// WhileSilent means that the first attempt is still running, but its server does not respond to
	// pings.
	WhileSilent
	// WhileSlow means that the first attempt has exceeded the hedge delay.
	WhileSlow
)

// String names the reason in metrics.
func (r Reason) String() string { return [...]string{"failed", "silent", "slow"}[r] }

// Hedge reports whether the budget allows a hedged request, and charges it if so.
func (f *Fleet) Hedge() bool { return !f.hedgingDisabled && f.hedges.spend() }

// DisableHedging makes the Fleet behave as if its budget for hedged requests were always exhausted.
// It must be called before the first query.
func (f *Fleet) DisableHedging() { f.hedgingDisabled = true }

// RecordRetry counts a request that is sent to another server.
func (f *Fleet) RecordRetry(why Reason) { f.metrics.retries[why].Inc() }

// RecordHedgeWin counts a hedged request that beat the first attempt.
func (f *Fleet) RecordHedgeWin() { f.metrics.won.Inc() }
