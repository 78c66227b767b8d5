package resource

import (
	"math"
	"math/bits"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// CPUScheduler is a cooperative least-attained-service scheduler that keeps long queries from
// delaying short ones, and one user's queries from delaying another's. It is safe for concurrent use.
//
// A query runs unscheduled for its first GracePeriod of work. After that, each of its goroutines
// must hold a slot, of which there is one per core. Consumers with a stream backlog use the same slots.
// Between morsels, a goroutine yields its slot to a waiter that outranks it. These rules apply in order:
//
//  1. Of consumers and queries, the class that has recently held slots for less time comes first.
//  2. Among queries, the user whose queries have recently used less CPU time comes first.
//  3. The query or table that has used less CPU comes first. To prevent starvation, every fourth
//     decision that reaches this rule picks the oldest waiter instead.
//
// Unscheduled work counts only toward rule 2. A user who keeps more than a core busy gets no GracePeriod while a lighter
// user's query is scheduled. A flood of short queries would otherwise leave that query a slot, but no core.
//
// A slot is a lease. If a query spends more than leaseTime on one morsel, a waiter gets the slot, and the
// query finishes the morsel without one. A few expensive rows thus cannot stall all other queries. A consumer
// keeps its slot, because it works on a whole batch, and the others would only start equally slow ones.
//
// INVARIANT: len(waiting) > 0 implies len(leases) == slots.
type CPUScheduler struct {
	// GracePeriod is how much work a query may do without a slot. Set it before first use.
	GracePeriod time.Duration
	slots       int

	mu      sync.Mutex // guards the fields below
	leases  []*slotLease
	waiting []*slotWaiter // in the order of their arrival
	recent  recentUsage
	// The decisions of each class are counted separately, because the classes can alternate in step with oldestEvery.
	backlogDecisions, queryDecisions int

	waited atomic.Int64 // total wait time in ns
}

// slotWaiter is a goroutine that waits for a slot.
type slotWaiter struct {
	priority
	granted chan *slotLease // buffered
}

// slotLease is a slot that a goroutine holds. It is in force while it is in CPUScheduler.leases.
type slotLease struct {
	tenant
	renewed time.Time // guarded by CPUScheduler.mu
}

// priority determines which waiting goroutine gets the next free CPU slot.
type priority struct {
	tenant
	used time.Duration // CPU time used so far by the query, or by a table's lagging stream consumers
}

// magnitude buckets CPU time by powers of four; a bucket is served FIFO. With exact times, a stream
// of similar queries would keep preempting those that have already started.
func (s priority) magnitude() int { return bits.Len64(uint64(s.used)) / 2 }

const (
	defaultGracePeriod = 25 * time.Millisecond
	// leaseTime is far longer than a morsel should take, even on a busy machine. Each revocation adds a running
	// goroutine and slows the others, so a short lease would lead to further revocations.
	leaseTime = time.Second
	// Every oldestEvery-th decision picks the oldest waiter.
	oldestEvery = 4
)

// NewCPUScheduler returns a scheduler with the given number of slots, at least one.
func NewCPUScheduler(slots int) *CPUScheduler {
	return &CPUScheduler{GracePeriod: defaultGracePeriod, slots: max(slots, 1)}
}

// acquire waits for a slot. It returns nil if done is closed first. If the caller still has a slot from
// an earlier call, it passes that as held, and keeps it unless a waiter outranks the caller.
func (s *CPUScheduler) acquire(done <-chan struct{}, who priority, held *slotLease) *slotLease {
	s.mu.Lock()
	if slices.Contains(s.leases, held) {
		if s.renew(held); !s.yield(held, who) {
			s.mu.Unlock()
			return held
		}
	} else if len(s.leases) < s.slots {
		defer s.mu.Unlock()
		return s.newLease(who)
	}
	w := &slotWaiter{priority: who, granted: make(chan *slotLease, 1)}
	s.waiting = append(s.waiting, w)
	s.mu.Unlock()
	return s.wait(done, w)
}

// deniesGrace reports whether even the short queries of t must hold a slot now.
func (s *CPUScheduler) deniesGrace(t tenant) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.recent.isHeavy(t) {
		return false
	}
	own := s.recent.rank(t)
	isLighter := func(other tenant) bool { return !other.backlog && s.recent.rank(other) < own }
	return slices.ContainsFunc(s.leases, func(l *slotLease) bool { return isLighter(l.tenant) }) ||
		slices.ContainsFunc(s.waiting, func(w *slotWaiter) bool { return isLighter(w.tenant) })
}

// record adds work that a query has done without a slot to its user's recent usage.
func (s *CPUScheduler) record(user string, work time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent.addForUser(user, work, time.Now())
}

// yield passes the slot of the lease held to a waiter that outranks the holder, and reports whether there was one.
func (s *CPUScheduler) yield(held *slotLease, who priority) bool {
	if len(s.waiting) == 0 {
		return false
	}
	own, best := s.recent.rank(who.tenant), s.bestRank()
	if own < best {
		return false
	}
	next, must := s.next(best)
	if own == best && !must && who.magnitude() <= s.waiting[next].magnitude() {
		return false
	}
	s.endLease(held)
	s.grant(next)
	return true
}

// wait blocks until w, which is in the queue, gets a slot or done is closed.
func (s *CPUScheduler) wait(done <-chan struct{}, w *slotWaiter) *slotLease {
	start := time.Now()
	defer func() { s.waited.Add(int64(time.Since(start))) }()
	ticker := time.NewTicker(leaseTime / 4)
	defer ticker.Stop()
	for {
		select {
		case lease := <-w.granted:
			return lease
		case <-ticker.C:
			s.revokeExpired()
		case <-done:
			s.abandon(w)
			return nil
		}
	}
}

// abandon removes w from the queue. If w has just been granted a slot, abandon passes it on.
func (s *CPUScheduler) abandon(w *slotWaiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.waiting, w); i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
	} else {
		s.passOn(<-w.granted)
	}
}

// revokeExpired passes on the slots of queries that have not come back within leaseTime.
func (s *CPUScheduler) revokeExpired() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.waiting) > 0 {
		i := slices.IndexFunc(s.leases, func(l *slotLease) bool { return !l.backlog && time.Since(l.renewed) >= leaseTime })
		if i < 0 {
			return
		}
		s.passOn(s.leases[i])
	}
}

// waitedFor returns the cumulative wait time.
func (s *CPUScheduler) waitedFor() time.Duration {
	if s == nil {
		return 0
	}
	return time.Duration(s.waited.Load())
}

// release gives a slot back.
func (s *CPUScheduler) release(lease *slotLease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.passOn(lease)
}

// passOn ends a lease, unless it has been revoked, and grants the slot to a waiter if there is one.
func (s *CPUScheduler) passOn(lease *slotLease) {
	if s.endLease(lease) && len(s.waiting) > 0 {
		next, _ := s.next(s.bestRank())
		s.grant(next)
	}
}

func (s *CPUScheduler) newLease(who priority) *slotLease {
	lease := &slotLease{tenant: who.tenant, renewed: time.Now()}
	s.leases = append(s.leases, lease)
	return lease
}

// renew restarts a lease, and records the time since its last renewal.
func (s *CPUScheduler) renew(lease *slotLease) {
	now := time.Now()
	s.recent.add(lease.tenant, now.Sub(lease.renewed), now)
	lease.renewed = now
}

// endLease reports whether the lease was still in force.
func (s *CPUScheduler) endLease(lease *slotLease) bool {
	i := slices.Index(s.leases, lease)
	if i >= 0 {
		s.renew(lease)
		s.leases = slices.Delete(s.leases, i, i+1)
	}
	return i >= 0
}

// bestRank returns the lowest rank of any waiter. There must be one.
func (s *CPUScheduler) bestRank() int {
	best := math.MaxInt
	for _, w := range s.waiting {
		best = min(best, s.recent.rank(w.tenant))
	}
	return best
}

// next returns the index of the waiter that should run next, among those of the given rank. must is true
// if the oldest one was picked to prevent starvation; it then gets the slot regardless of its CPU time.
func (s *CPUScheduler) next(rank int) (i int, must bool) {
	i = slices.IndexFunc(s.waiting, func(w *slotWaiter) bool { return s.recent.rank(w.tenant) == rank })
	decisions := &s.queryDecisions
	if s.waiting[i].backlog {
		decisions = &s.backlogDecisions
	}
	if *decisions++; *decisions%oldestEvery == 0 {
		return i, true
	}
	for k, w := range s.waiting {
		if w.magnitude() < s.waiting[i].magnitude() && s.recent.rank(w.tenant) == rank {
			i = k
		}
	}
	return i, false
}

func (s *CPUScheduler) grant(i int) {
	s.waiting[i].granted <- s.newLease(s.waiting[i].priority)
	s.waiting = slices.Delete(s.waiting, i, i+1)
}

// CPUUsage accumulates the work time of all goroutines of one query, or of one table's stream
// consumers while they catch up.
type CPUUsage struct {
	Scheduler *CPUScheduler // nil disables scheduling
	// Done cancels waits for a slot.
	Done <-chan struct{}
	// User runs the query. It is empty for internal work.
	User string
	// Backlog marks a stream consumer that is catching up. Unlike a query, it needs a CPU slot from
	// the start.
	Backlog bool
	// Pacer briefly pauses the query's workers when work that bypasses the Scheduler overloads the
	// CPU.
	Pacer Pacer
	used  atomic.Int64 // accumulated work time in nanoseconds
}

// Worker holds the CPU slot and measures the work time of one goroutine of a query. It is not safe
// for concurrent use.
type Worker struct {
	Usage *CPUUsage
	slot  *slotLease // nil if the worker has none
	start time.Time
	spent time.Duration // work time of the current morsel
	// unscheduled is the work time without a slot that the scheduler has not recorded yet.
	unscheduled time.Duration
}

// Begin starts a morsel, a unit of work that should take at most a few milliseconds. It may wait
// for a CPU slot.
func (w *Worker) Begin() {
	w.spent = 0
	w.resume()
}

func (w *Worker) resume() {
	u := w.Usage
	if who := (priority{tenant{u.Backlog, u.User}, time.Duration(u.used.Load())}); w.needsSlot(who) {
		runtime.Gosched() // let goroutines that need no slot run
		w.slot = u.Scheduler.acquire(u.Done, who, w.slot)
	}
	if u.Backlog {
		YieldToQueries()
	} else if u.Scheduler != nil {
		u.Pacer.Yield()
	}
	w.start = time.Now()
}

func (w *Worker) needsSlot(who priority) bool {
	s := w.Usage.Scheduler
	return s != nil && (w.slot != nil || who.backlog || who.used >= s.GracePeriod || s.deniesGrace(who.tenant))
}

// Reset clears the accumulated work time. It is called when stream consumers start on a new
// backlog.
func (u *CPUUsage) Reset() { u.used.Store(0) }

// End finishes a morsel and returns its work time.
func (w *Worker) End() time.Duration {
	took := time.Since(w.start)
	if w.spent += took; w.slot == nil {
		w.unscheduled += took
	}
	w.Usage.used.Add(int64(took))
	return w.spent
}

// MaybeYield is a preemption point within a morsel. It does nothing if the worker holds no slot.
func (w *Worker) MaybeYield() {
	if w.slot != nil {
		w.End()
		w.resume()
	}
}

// Leave releases the worker's slot. It must be called when the work is done.
func (w *Worker) Leave() {
	if w.unscheduled > 0 && w.Usage.Scheduler != nil {
		w.Usage.Scheduler.record(w.Usage.User, w.unscheduled)
		w.unscheduled = 0
	}
	if w.slot != nil {
		w.Usage.Scheduler.release(w.slot)
		w.slot = nil
	}
}

// RunBlocking calls f, which may block, without holding a slot or counting the time as work.
func (w *Worker) RunBlocking(f func() error) error {
	w.End()
	w.Leave()
	defer w.resume()
	return f()
}
