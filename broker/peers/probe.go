package peers

import (
	"context"
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// probe is a ping shared by concurrent callers.
type probe struct {
	done  chan struct{}
	alive bool // whether the server responded; set before done is closed
}

// Alive pings the server and reports whether it responded. It returns true if ctx is done first.
// Concurrent callers share one ping.
func (p *Peer) Alive(ctx context.Context) bool {
	x := p.StartProbe()
	if x == nil {
		return false
	}
	select {
	case <-x.done:
		return x.alive
	case <-ctx.Done():
	case <-p.fleet.ctx.Done():
	}
	return true
}

// StartProbe pings the server in the background, unless a ping is in flight. It returns nil if the
// server is already marked unresponsive.
func (p *Peer) StartProbe() *probe {
	if p.is(routing.Silent) {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.probe
	if x == nil {
		x = &probe{done: make(chan struct{}), alive: true}
		p.probe = x
		p.fleet.spawn(func() { p.runProbe(x) })
	}
	return x
}

func (p *Peer) runProbe(x *probe) {
	err := p.ping(pingTimeout)
	x.alive = err == nil || errors.Is(err, ErrNoPing)
	if !x.alive {
		p.markSilent(err)
	}
	p.mu.Lock()
	p.probe = nil
	p.mu.Unlock()
	close(x.done)
}

func (p *Peer) ping(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(p.fleet.ctx, limit)
	defer cancel()
	return p.fleet.ping(ctx, p.instance)
}

func (p *Peer) is(r routing.HealthRank) bool { return p.rank.Load() == uint32(r) }

// markSilent makes routing avoid the server until it responds again.
func (p *Peer) markSilent(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastErr, p.failedAt = err.Error(), time.Now()
	if p.is(routing.Silent) {
		return
	}
	p.setRank(routing.Silent)
	p.fleet.metrics.silent.Inc()
	p.fleet.spawn(p.watch)
}

// setRank changes the server's health rank and publishes it. The caller holds p.mu.
func (p *Peer) setRank(r routing.HealthRank) {
	p.rank.Store(uint32(r))
	p.since = time.Now()
	p.fleet.publishRank(p.instance, r)
}

// recoverFrom marks the server as Good and resets its latency statistics, provided that it still
// has the given rank.
func (p *Peer) recoverFrom(from routing.HealthRank) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.is(from) {
		p.slowdown.Store(256)
		p.samples = 0
		p.setRank(routing.Good)
	}
}

// watch pings an unresponsive server until a ping or a query succeeds.
func (p *Peer) watch() {
	for attempt := 0; p.is(routing.Silent); attempt++ {
		pause := retry.Delay(attempt, minProbe, maxProbe)
		if !retry.Sleep(p.fleet.ctx, pause) {
			return
		}
		err := p.ping(maxProbe)
		switch {
		case errors.Is(err, ErrGone):
			p.fleet.remove(p)
			return
		case errors.Is(err, ErrNoPing):
			if !retry.Sleep(p.fleet.ctx, noPingBackoff-pause) {
				return
			}
			p.recoverFrom(routing.Silent)
		case err == nil:
			p.recoverFrom(routing.Silent)
		}
	}
}
