// Package peers holds what a broker has seen of the servers that it asks: which ones
// answer, how their pace compares, and how much is under way at each. From that it
// grades them for routing and says when a part of a query has taken so long that
// another replica should be asked too. It sends nothing but pings.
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

// Errors of pings that tell nothing about a server's health.
var (
	// ErrNoPing is returned for a server that cannot be pinged: it counts as alive, and
	// after a failure it is asked again a little later.
	ErrNoPing = errors.New("the server does not support ping")
	// ErrGone is returned for an instance that is no longer in the cluster.
	ErrGone = errors.New("the instance is no longer in the cluster")
)

const (
	// pingTimeout is how long a server may take for a ping. One that is busy answers
	// in a few ms; one that is frozen, or behind a broken network, never does.
	pingTimeout = 300 * time.Millisecond
	// A silent server is pinged after minProbe, then ever later up to maxProbe.
	minProbe = 100 * time.Millisecond
	maxProbe = time.Second
	// respite is how long a silent server that knows no ping is avoided.
	respite = time.Second
)

// Fleet knows the servers that a broker asks. It is safe for concurrent use.
type Fleet struct {
	ping    func(ctx context.Context, instance string) error
	metrics *metrics
	hedges  budget
	kinds   kinds
	peers   atomic.Pointer[map[string]*Peer]
	health  atomic.Pointer[routing.Health]
	ctx     context.Context // ends probes
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	// mu guards changes of peers and health. A peer's own lock is taken before it.
	mu     sync.Mutex
	grades map[string]routing.Grade
	closed bool

	hedgingDisabled bool // constant after the first query
}

// New returns a Fleet that pings servers by a function. reg may be nil.
func New(ping func(ctx context.Context, instance string) error, reg prometheus.Registerer) *Fleet {
	f := &Fleet{ping: ping, metrics: newMetrics(reg), grades: map[string]routing.Grade{}}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.peers.Store(&map[string]*Peer{})
	f.health.Store(routing.NewHealth(nil))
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

// spawn runs f unless the fleet is closed.
func (f *Fleet) spawn(run func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		safego.Daemon(&f.wg, run)
	}
}

// Peer returns what is known of a server.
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
	p.pace.Store(256)
	p.grade.Store(uint32(routing.Good))
	next := maps.Clone(old)
	next[instance] = p
	f.peers.Store(&next)
	return p
}

// Load rates how much a server has to do; see routing.Router.
func (f *Fleet) Load(instance string) float64 { return f.Peer(instance).Load() }

// Health returns the grades of the servers; see routing.Router.
func (f *Fleet) Health() *routing.Health { return f.health.Load() }

// grade publishes the grade of a server.
func (f *Fleet) grade(instance string, g routing.Grade) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := maps.Clone(f.grades)
	if next[instance] = g; g == routing.Good {
		delete(next, instance)
	}
	f.grades = next
	f.health.Store(routing.NewHealth(next))
}

// forget drops a server that left the cluster.
func (f *Fleet) forget(p *Peer) {
	f.grade(p.instance, routing.Good)
	f.mu.Lock()
	defer f.mu.Unlock()
	next := maps.Clone(*f.peers.Load())
	delete(next, p.instance)
	f.peers.Store(&next)
	f.metrics.times.DeleteLabelValues(p.instance)
}

// Keep drops what is known of servers that are not in the cluster.
func (f *Fleet) Keep(there func(instance string) bool) {
	for id, p := range *f.peers.Load() {
		if !there(id) && p.running.Load() == 0 {
			f.forget(p)
		}
	}
}

// paceBeside returns the average pace of the other servers that were asked, 1 without
// any: when all take long, none is to blame.
func (f *Fleet) paceBeside(p *Peer) float64 {
	sum, n := 0., 0.
	for _, other := range *f.peers.Load() {
		if other != p && other.is(routing.Good) {
			sum += float64(other.pace.Load()) / 256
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
