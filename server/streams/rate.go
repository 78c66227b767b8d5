package streams

import (
	"math"
	"time"
)

// RateLimiter enforces a partition's share of topic.consumption.rate.limit, so that a backlog
// leaves CPU for other tables and for queries. It is not safe for concurrent use.
type RateLimiter struct {
	Next time.Time // earliest time of the next fetch
}

// Add accounts for n records at a limit of rate records per second. Zero means unlimited.
func (l *RateLimiter) Add(now time.Time, n int, rate float64) {
	if rate <= 0 {
		l.Next = time.Time{}
		return
	}
	l.Next = latest(l.Next, now).Add(time.Duration(float64(n) / rate * float64(time.Second)))
}

// RateMeter is an exponentially weighted moving rate over about ten seconds. It corrects for
// startup bias, because each segment has a new meter. It is not safe for concurrent use.
type RateMeter struct {
	at     time.Time
	rate   float64
	weight float64 // total weight of the samples; approaches 1
	n      int64
}

// Add counts n events.
func (r *RateMeter) Add(now time.Time, n int64) {
	r.n += n
	if r.at.IsZero() {
		r.at = now
	}
	if d := now.Sub(r.at).Seconds(); d >= 0.5 {
		w := math.Exp(-d / 10)
		r.rate, r.weight = w*r.rate+(1-w)*float64(r.n)/d, w*r.weight+1-w
		r.at, r.n = now, 0
	}
}

// PerSecond returns the rate, which decays while no events are added.
func (r *RateMeter) PerSecond(now time.Time) float64 {
	if r.weight == 0 {
		return 0
	}
	if d := now.Sub(r.at).Seconds(); d > 1 {
		return r.rate / r.weight * math.Exp(-d/10)
	}
	return r.rate / r.weight
}
