package peers

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// A server is marked as slow if its slowdown (latency relative to similar requests) exceeds
	// slowFactor times that of the other servers. A request that takes less than slowFloor never
	// marks a server as slow.
	slowFactor = 3
	slowFloor  = 10 * time.Millisecond
	// slowdownWindow is the span of the moving average in requests, and the minimum sample count.
	slowdownWindow = 8
	// A slow server is avoided for slowTime, doubling with each repeat up to maxSlowTime.
	slowTime    = time.Second
	maxSlowTime = 30 * time.Second
)

// Peer tracks one server. It is safe for concurrent use.
type Peer struct {
	fleet    *Fleet
	instance string
	times    history
	observe  prometheus.Observer
	running  atomic.Int64 // requests in flight
	// slowdown is the moving average of the server's latency relative to similar requests. It is a
	// fixed-point number in which 256 means 1.
	slowdown atomic.Uint32
	rank     atomic.Uint32 // a routing.HealthRank, written under mu

	mu        sync.Mutex // guards the fields below
	requests  uint64
	failed    uint64
	lostRaces uint64 // hedged requests that another replica completed first
	samples   int    // latency samples since the server last became healthy
	strikes   int
	since     time.Time // time of the last health rank change
	lastErr   string
	failedAt  time.Time
	probe     *probe // ping in flight, or nil
}

// Begin records the start of a request and returns the time. The caller must then call exactly one
// of Succeeded, LostRace, Released and Failed.
func (p *Peer) Begin() time.Time {
	p.running.Add(1)
	p.fleet.hedges.earn()
	return time.Now()
}

// Load returns one plus the requests in flight, scaled up if the server's latency is more than
// twice the typical one.
func (p *Peer) Load() float64 {
	return float64(1+p.running.Load()) * max(1, float64(p.slowdown.Load())/512)
}

// Succeeded ends a successful request and records its latency.
func (p *Peer) Succeeded(kind Kind, start time.Time) {
	took := time.Since(start)
	p.running.Add(-1)
	p.times.add(took)
	p.observe.Observe(took.Seconds())
	h := p.fleet.kinds.of(kind)
	u := h.percentiles()
	h.add(took)
	p.updateSlowdown(took, u)
	if p.is(routing.Silent) {
		p.recoverFrom(routing.Silent)
	}
}

// LostRace ends a request that another replica completed first. The elapsed time is a lower bound
// of its latency.
func (p *Peer) LostRace(kind Kind, start time.Time) {
	p.running.Add(-1)
	p.mu.Lock()
	p.lostRaces++
	p.mu.Unlock()
	p.updateSlowdown(time.Since(start), p.fleet.kinds.of(kind).percentiles())
}

// Released ends a request without affecting the server's health, for example after a cancellation
// or a query error.
func (p *Peer) Released() {
	p.running.Add(-1)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests++
}

// Failed ends a request that failed because of the server. silent is true if the server was
// unreachable.
func (p *Peer) Failed(err error, silent bool) {
	p.running.Add(-1)
	p.mu.Lock()
	p.requests++
	p.failed++
	p.lastErr, p.failedAt = err.Error(), time.Now()
	p.mu.Unlock()
	if silent {
		p.markSilent(err)
	}
}

// updateSlowdown compares a request's latency with u.p25, the 25th percentile of similar requests
// on all servers, and may mark the server as slow. The p25 reflects healthy servers as long as they
// serve at least a quarter of the requests.
func (p *Peer) updateSlowdown(took time.Duration, u percentiles) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests++
	if u.n < slowdownWindow || u.p25 == 0 {
		return
	}
	ratio := min(max(float64(took)/float64(u.p25), 1./16), 64)
	pace := float64(p.slowdown.Load()) / 256
	pace += (ratio - pace) / slowdownWindow
	p.slowdown.Store(uint32(pace * 256))
	p.samples++
	switch {
	case pace > slowFactor && p.samples >= slowdownWindow && took > slowFloor && p.is(routing.Good) && pace > slowFactor*p.fleet.othersSlowdown(p):
		p.setRank(routing.Slow)
		time.AfterFunc(retry.Delay(p.strikes, slowTime, maxSlowTime), func() { p.recoverFrom(routing.Slow) })
		p.strikes++
	case pace < slowFactor/2 && p.samples > 8*slowdownWindow:
		p.strikes = 0
	}
}

// State is a broker's view of a server, as shown in system.routes.
type State struct {
	Instance string
	Rank     routing.HealthRank
	Since    time.Time // time of the last change of Rank, or zero
	Running  int64
	// Requests counts all finished requests, Failed the requests that failed because of the server,
	// and LostRaces the hedged requests that another replica completed first.
	Requests, Failed, LostRaces uint64
	// Slowdown is the latency relative to requests of the same kind; 1 is typical.
	Slowdown  float64
	P50, P99  time.Duration
	LastError string
	FailedAt  time.Time
}

func (p *Peer) state() State {
	u := p.times.percentiles()
	p.mu.Lock()
	defer p.mu.Unlock()
	return State{
		Instance:  p.instance,
		Rank:      routing.HealthRank(p.rank.Load()),
		Since:     p.since,
		Running:   p.running.Load(),
		Requests:  p.requests,
		Failed:    p.failed,
		LostRaces: p.lostRaces,
		Slowdown:  float64(p.slowdown.Load()) / 256,
		P50:       u.p50,
		P99:       u.p99,
		LastError: p.lastErr,
		FailedAt:  p.failedAt,
	}
}
