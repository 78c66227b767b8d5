// Package peers tracks the health, latency and load of the servers that a broker queries. It ranks
// the servers for package routing, and decides when package scatter should send a hedged request to
// another replica (Dean and Barroso, "The Tail at Scale", 2013). The only requests that it sends
// are pings.
//
// Lock order: Peer.mu, then Fleet.mu.
package peers

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// Sentinel errors of the ping function.
var (
	// ErrNoPing means that the server does not support pings. It is assumed to be alive, and is
	// retried shortly after a failure.
	ErrNoPing = errors.New("the server does not support ping")
	// ErrGone is returned for an instance that is no longer in the cluster.
	ErrGone = errors.New("the instance is no longer in the cluster")
)

const (
	// pingTimeout is how long a server may take to respond to a ping. Even a busy server responds
	// within milliseconds, so a timeout indicates a frozen or partitioned server.
	pingTimeout = 300 * time.Millisecond
	// An unresponsive server is pinged with exponential backoff from minProbe to maxProbe.
	minProbe = 100 * time.Millisecond
	maxProbe = time.Second
	// noPingBackoff is how long a failed server is avoided if it does not support pings.
	noPingBackoff = time.Second
)

// Fleet tracks all servers that a broker queries. It is safe for concurrent use.
type Fleet struct {
	ping    func(ctx context.Context, instance string) error
	metrics *metrics
	hedges  budget
	kinds   kinds
	peers   atomic.Pointer[map[string]*Peer]
	health  atomic.Pointer[routing.Health]
	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	// mu guards the fields below and serializes updates of peers and health.
	mu       sync.Mutex
	ranks    map[string]routing.HealthRank
	replicas routing.ReplicaRanks
	closed   bool

	hedgingDisabled bool // set only before the first query, so reading it needs no lock
}

// New returns a Fleet that probes servers with ping. reg may be nil.
func New(ping func(ctx context.Context, instance string) error, reg prometheus.Registerer) *Fleet {
	f := &Fleet{ping: ping, metrics: newMetrics(reg), ranks: map[string]routing.HealthRank{}}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.peers.Store(&map[string]*Peer{})
	f.health.Store(routing.NewHealth(nil, nil))
	f.hedges.left.Store(hedgeBurst * hedgeUnit)
	return f
}

// Close ends all probes.
func (f *Fleet) Close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.cancel()
	f.wg.Wait()
}

// spawn calls run in a goroutine unless the fleet is closed.
func (f *Fleet) spawn(run func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		safego.Daemon(&f.wg, run)
	}
}

// Peer returns the tracker of a server, creating it if needed.
func (f *Fleet) Peer(instance string) *Peer {
	if p := (*f.peers.Load())[instance]; p != nil {
		return p
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	old := *f.peers.Load()
	if p := old[instance]; p != nil {
		return p
	}
	p := &Peer{fleet: f, instance: instance, observe: f.metrics.times.WithLabelValues(instance)}
	p.slowdown.Store(256)
	p.rank.Store(uint32(routing.Good))
	next := maps.Clone(old)
	next[instance] = p
	f.peers.Store(&next)
	return p
}

// Load implements routing.Router.Load.
func (f *Fleet) Load(instance string) float64 { return f.Peer(instance).Load() }

// Health implements routing.Router.Health.
func (f *Fleet) Health() *routing.Health { return f.health.Load() }

// publishRank publishes a new Health with the server's rank.
func (f *Fleet) publishRank(instance string, r routing.HealthRank) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := maps.Clone(f.ranks)
	if next[instance] = r; r == routing.Good {
		delete(next, instance)
	}
	f.ranks = next
	f.health.Store(routing.NewHealth(next, f.replicas))
}

// RankReplicas publishes a new Health with the replicas that have fallen behind, unless
// they are unchanged. It takes ownership of the map.
func (f *Fleet) RankReplicas(replicas routing.ReplicaRanks) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !maps.EqualFunc(f.replicas, replicas, maps.Equal) {
		f.replicas = replicas
		f.health.Store(routing.NewHealth(f.ranks, replicas))
	}
}

// remove drops a server that has left the cluster.
func (f *Fleet) remove(p *Peer) {
	f.publishRank(p.instance, routing.Good)
	f.mu.Lock()
	defer f.mu.Unlock()
	next := maps.Clone(*f.peers.Load())
	delete(next, p.instance)
	f.peers.Store(&next)
	f.metrics.times.DeleteLabelValues(p.instance)
}

// Retain drops the idle servers for which exists returns false.
func (f *Fleet) Retain(exists func(instance string) bool) {
	for id, p := range *f.peers.Load() {
		if !exists(id) && p.running.Load() == 0 {
			f.remove(p)
		}
	}
}

// othersSlowdown returns the mean slowdown (latency relative to the usual latency) of the healthy
// servers other than p, and at least 1. It is the baseline for judging p, so that no server is
// avoided when all are equally slow.
func (f *Fleet) othersSlowdown(p *Peer) float64 {
	sum, n := 0., 0.
	for _, other := range *f.peers.Load() {
		if other != p && other.is(routing.Good) {
			sum += float64(other.slowdown.Load()) / 256
			n++
		}
	}
	if n == 0 {
		return 1
	}
	return max(sum/n, 1)
}

// States lists the servers by id.
func (f *Fleet) States() []State {
	var out []State
	for _, p := range *f.peers.Load() {
		out = append(out, p.state())
	}
	slices.SortFunc(out, func(a, b State) int { return strings.Compare(a.Instance, b.Instance) })
	return out
}
