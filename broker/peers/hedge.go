package peers

import (
	"sync/atomic"
	"time"
)

const (
	// hedgeShare is how many parts must be sent for one that is asked of a second
	// server merely because it takes long: the load that this adds is bounded by it.
	hedgeShare = 20
	// hedgeBurst may be asked at once after a quiet time.
	hedgeBurst = 10
	hedgeUnit  = hedgeShare
	// minHedge is the least time before a second server is asked, unknownHedge that for
	// parts of which too few were seen.
	minHedge     = 5 * time.Millisecond
	unknownHedge = 200 * time.Millisecond
	// MaxHedge is the longest usual time at which slow parts are asked twice: those that
	// take longer cost too much.
	MaxHedge = 2 * time.Second
	// enoughTimes is how many times of a kind say what is usual.
	enoughTimes = 32
	// PingAfter is how long a server may take before it is pinged.
	PingAfter = 200 * time.Millisecond
)

// Patience returns how long a part may take before another replica is asked as well:
// longer than 99 of 100 of its kind do.
func (f *Fleet) Patience(kind Kind) time.Duration {
	u := f.kinds.of(kind).usual()
	if u.n < enoughTimes {
		return unknownHedge
	}
	return max(u.p99, minHedge)
}

// budget bounds hedges to a share of the parts.
type budget struct{ left atomic.Int64 }

// earn counts a part that is sent.
func (b *budget) earn() {
	if b.left.Load() < hedgeBurst*hedgeUnit {
		b.left.Add(1)
	}
}

// spend tells whether one more may be asked twice.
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

// Reason says why a part is asked of another server.
type Reason uint8

// The reasons.
const (
	// AfterFailure tells that the server before answered with an error, or not at all.
	AfterFailure Reason = iota
	// WhileSilent tells that the other one is still asked but does not even answer pings.
	WhileSilent
	// WhileSlow tells that the other one takes unusually long.
	WhileSlow
)

// String names the reason in metrics.
func (r Reason) String() string { return [...]string{"failed", "silent", "slow"}[r] }

// Hedge tells whether one more slow part may be asked of a second server.
func (f *Fleet) Hedge() bool { return !f.hedgingDisabled && f.hedges.spend() }

// DisableHedging makes the Fleet behave as if its budget for hedged requests were always exhausted.
// It must be called before the first query.
func (f *Fleet) DisableHedging() { f.hedgingDisabled = true }

// Again counts a part that is asked of another server.
func (f *Fleet) Again(why Reason) { f.metrics.again[why].Inc() }

// Won counts a second server that was faster than the first.
func (f *Fleet) Won() { f.metrics.won.Inc() }
