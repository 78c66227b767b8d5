package members

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// Leases records the last heartbeat of every instance. It exists only in the leader's memory and is
// safe for concurrent use.
type Leases struct {
	lease time.Duration
	now   func() time.Time

	mu    sync.Mutex // guards the fields below
	since time.Time  // when this controller began to lead
	seen  map[string]report
	// suspects holds, by server, what is yet to be sent in HeartbeatResponse.suspect_objects.
	suspects map[string]map[string]uint32
}

// report is the latest heartbeat of an instance. heartbeat is nil if the instance has registered
// but not sent a heartbeat yet.
type report struct {
	heartbeat *pb.HeartbeatRequest // without its segment reports
	segments  segmentReports
	at        time.Time
	// unwritableSince is when the instance began to report a disk fault, or zero.
	unwritableSince time.Time
}

func newLeases(lease time.Duration, now func() time.Time) *Leases {
	return &Leases{lease: lease, now: now, seen: map[string]report{}, suspects: map[string]map[string]uint32{}}
}

// Reset discards all heartbeats at the start of a leader's term.
func (l *Leases) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = l.now()
	l.seen = map[string]report{}
	clear(l.suspects)
}

// prune discards what is stored for the instances that are no longer registered in st. It spares those with a valid
// lease, which may have registered after st.
func (l *Leases) prune(st *state.State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	gone := func(id string) bool { return st.Instance(id) == nil && l.now().Sub(l.seen[id].at) > l.lease }
	maps.DeleteFunc(l.suspects, func(id string, _ map[string]uint32) bool { return gone(id) })
	maps.DeleteFunc(l.seen, func(id string, _ report) bool { return gone(id) })
}

// record stores a heartbeat. It returns the heartbeat number that the instance may use as the base
// of its next delta heartbeat, or 0 to request a full report.
func (l *Leases) record(r *pb.HeartbeatRequest) uint64 {
	l.mu.Lock()
	last := l.seen[r.InstanceId]
	l.mu.Unlock()
	next := r.Number
	segments, merged := mergeHeartbeat(last.heartbeat, last.segments, r)
	if !merged {
		next = 0
	}
	r.Segments, r.RemovedSegments = nil, nil
	l.mu.Lock()
	defer l.mu.Unlock()
	latest := report{heartbeat: r, segments: segments, at: l.now()}
	if r.Health[clusterstate.HealthDisk] != "" {
		latest.unwritableSince = cmp.Or(l.seen[r.InstanceId].unwritableSince, latest.at)
	}
	l.seen[r.InstanceId] = latest
	return next
}

// ReportSuspect asks the replicas of seg, in the responses to their next heartbeats, to verify its deep
// store object. seg may be nil.
func (l *Leases) ReportSuspect(seg *pb.Segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range seg.GetReplicas() {
		if l.suspects[id] == nil {
			l.suspects[id] = map[string]uint32{}
		}
		l.suspects[id][seg.Name] = seg.TableId
	}
}

// maxSuspectsPerResponse bounds the size of a heartbeat response.
const maxSuspectsPerResponse = 1000

// takeSuspects removes and returns some of the segments that ReportSuspect has queued for a server.
func (l *Leases) takeSuspects(id string) map[string]uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	queued := l.suspects[id]
	if len(queued) <= maxSuspectsPerResponse {
		delete(l.suspects, id)
		return queued
	}
	taken := map[string]uint32{}
	for name, table := range queued {
		delete(queued, name)
		if taken[name] = table; len(taken) == maxSuspectsPerResponse {
			break
		}
	}
	return taken
}

// Touch renews the lease of an instance that has registered.
func (l *Leases) Touch(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.seen[id]
	r.at = l.now()
	l.seen[id] = r
}

// SinceHeartbeat returns the time since an instance's last heartbeat, or since the start of the term if
// that is later.
func (l *Leases) SinceHeartbeat(id string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.since
	if r, ok := l.seen[id]; ok && r.at.After(last) {
		last = r.at
	}
	return l.now().Sub(last)
}

// Alive reports whether an instance has a valid lease and is not draining.
func (l *Leases) Alive(id string) bool {
	if l.SinceHeartbeat(id) > l.lease {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.seen[id].heartbeat.GetDraining()
}

// All returns the latest heartbeat and its age for each instance that has contacted this leader.
func (l *Leases) All() map[string]Observation {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make(map[string]Observation, len(l.seen))
	now := l.now()
	for id, r := range l.seen {
		o := NewObservation(r.heartbeat, true, now.Sub(r.at), l.lease)
		o.reports = r.segments
		if !r.unwritableSince.IsZero() {
			o.UnwritableFor = now.Sub(r.unwritableSince)
		}
		out[id] = o
	}
	return out
}

// TermAge returns how long this controller has been the leader.
func (l *Leases) TermAge() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now().Sub(l.since)
}

// Observation is the leader's view of one instance. The zero value means unknown.
type Observation struct {
	Heartbeat *pb.HeartbeatRequest // the instance's latest heartbeat, without segment reports; nil before the first
	Age       time.Duration        // time since the last heartbeat, or else since the leader was elected
	Alive     bool
	State     string // liveness as classified by clusterstate.InstanceState
	// UnwritableFor is how long the instance has reported a disk fault. Only the leader knows it.
	UnwritableFor time.Duration
	reports       segmentReports
}

// NewObservation describes an instance whose last heartbeat is age old. heard is false if the
// instance has never contacted the current leader.
func NewObservation(heartbeat *pb.HeartbeatRequest, heard bool, age, lease time.Duration) Observation {
	return Observation{
		Heartbeat: heartbeat,
		Age:       age,
		Alive:     heard && age <= lease,
		State:     clusterstate.InstanceState(heard, heartbeat, age, lease),
	}
}

// Serves reports whether the instance is alive and not draining.
func (o Observation) Serves() bool { return o.Alive && !o.Heartbeat.GetDraining() }

// Writable reports whether the instance is alive and can write to its disk.
func (o Observation) Writable() bool { return o.Alive && o.State != clusterstate.InstanceUnwritable }

// UnresponsiveReason describes the missed heartbeats of an unresponsive instance, or returns "".
func (o Observation) UnresponsiveReason() string {
	if o.State != clusterstate.InstanceSilent {
		return ""
	}
	return "has sent no heartbeat for " + o.Age.Round(time.Second).String()
}
