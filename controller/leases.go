package controller

import (
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// leases is what the leader last heard of every instance.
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

// begin forgets everything at the start of a leadership.
func (l *leases) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = l.now()
	l.seen = map[string]report{}
}

// heard notes a heartbeat. It returns the number that the next one may continue, 0 when
// that has to tell all.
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

// touch notes that an instance registered.
func (l *leases) touch(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.seen[id]
	r.at = l.now()
	l.seen[id] = r
}

// silent returns for how long nothing was heard of an instance: since its last
// heartbeat, but no longer than this controller leads.
func (l *leases) silent(id string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.since
	if r, ok := l.seen[id]; ok && r.at.After(last) {
		last = r.at
	}
	return l.now().Sub(last)
}

// alive tells whether an instance's lease runs and it takes new work.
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

// leading returns for how long this controller leads.
func (l *leases) leading() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now().Sub(l.since)
}

// observation is what the leader knows of an instance. The zero value is one of
// which nothing is known.
type observation struct {
	beat  *pb.HeartbeatRequest // nil when it only registered, or was not heard of
	age   time.Duration        // since it was heard of, or since the leader leads
	alive bool
	state string // as api.InstanceState tells it
}

func observe(beat *pb.HeartbeatRequest, heard bool, age, lease time.Duration) observation {
	return observation{beat: beat, age: age, alive: heard && age <= lease, state: api.InstanceState(heard, beat.GetDraining(), age, lease)}
}

// serves tells whether an instance is there, and not about to stop.
func (o observation) serves() bool { return o.alive && !o.beat.GetDraining() }

// silence says that an instance is not heard of, "" when that is not so.
func (o observation) silence() string {
	if o.state != api.InstanceSilent {
		return ""
	}
	return "has sent no heartbeat for " + o.age.Round(time.Second).String()
}
