package controller

import (
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// leases records the last heartbeat of every instance. It is soft state of the leader, and safe for
// concurrent use.
type leases struct {
	lease time.Duration
	now   func() time.Time

	mu    sync.Mutex // guards the fields below
	since time.Time  // when this controller began to lead
	seen  map[string]report
}

// report is the latest heartbeat of an instance; beat is nil when it only
// registered.
type report struct {
	beat *pb.HeartbeatRequest
	at   time.Time
}

func newLeases(lease time.Duration, now func() time.Time) *leases {
	return &leases{lease: lease, now: now, seen: map[string]report{}}
}

// begin discards all heartbeats at the start of a leader's term.
func (l *leases) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = l.now()
	l.seen = map[string]report{}
}

// heard stores a heartbeat. It returns the number that the next delta may build on, or 0 to request
// a full report.
func (l *leases) heard(r *pb.HeartbeatRequest) uint64 {
	l.mu.Lock()
	last := l.seen[r.InstanceId].beat
	l.mu.Unlock()
	next := r.Number
	if !completed(last, r) {
		next = 0
		if last.GetIncarnation() == r.Incarnation {
			r.Segments = last.GetSegments()
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen[r.InstanceId] = report{beat: r, at: l.now()}
	return next
}

// touch renews the lease of an instance that has registered.
func (l *leases) touch(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.seen[id]
	r.at = l.now()
	l.seen[id] = r
}

// silent returns the time since an instance's last heartbeat, or since the start of the term if
// that is later.
func (l *leases) silent(id string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.since
	if r, ok := l.seen[id]; ok && r.at.After(last) {
		last = r.at
	}
	return l.now().Sub(last)
}

// alive reports whether an instance has a valid lease and is not draining.
func (l *leases) alive(id string) bool {
	if l.silent(id) > l.lease {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.seen[id].beat.GetDraining()
}

// all returns the reports with their age.
func (l *leases) all() map[string]observation {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make(map[string]observation, len(l.seen))
	now := l.now()
	for id, r := range l.seen {
		out[id] = observe(r.beat, true, now.Sub(r.at), l.lease)
	}
	return out
}

// leading returns how long this controller has been the leader.
func (l *leases) leading() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now().Sub(l.since)
}

// observation is the leader's view of one instance. The zero value means unknown.
type observation struct {
	beat  *pb.HeartbeatRequest // nil before the first heartbeat
	age   time.Duration        // since the last heartbeat or the start of the term
	alive bool
	state string // see api.InstanceState
}

func observe(beat *pb.HeartbeatRequest, heard bool, age, lease time.Duration) observation {
	return observation{beat: beat, age: age, alive: heard && age <= lease, state: api.InstanceState(heard, beat.GetDraining(), age, lease)}
}

// serves reports whether the instance is alive and not draining.
func (o observation) serves() bool { return o.alive && !o.beat.GetDraining() }

// silence describes the missed heartbeats of an unresponsive instance, or returns "".
func (o observation) silence() string {
	if o.state != api.InstanceSilent {
		return ""
	}
	return "has sent no heartbeat for " + o.age.Round(time.Second).String()
}
