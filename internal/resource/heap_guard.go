package resource

import (
	"cmp"
	"context"
	"log/slog"
	"math/bits"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// GuardHeap looks at the heap every guardInterval, or every idleGuardInterval while it is less than half full.
	guardInterval, idleGuardInterval = 10 * time.Millisecond, 100 * time.Millisecond
	// minSuspectTime is how long a user's statements must have run in total before the guard cancels them.
	minSuspectTime = 500 * time.Millisecond
	// minActivity is the number of recent checks at which a user's statements must have been active. With fewer,
	// they count as waiting.
	minActivity = 5
	// sessionGrace is how long canceled statements have to empty the heap before the guard ends sessions.
	sessionGrace = time.Second
	// unchargedSessionBytes is the memory that the guard assumes for each session, in addition to its charge.
	unchargedSessionBytes = 256 << 10
)

// GuardHeap resizes the caches to the room in the heap (see AddCache).
//
// It is also the backstop for memory that statements allocate without charging it, which checkHeap never
// sees. While the heap grows close to Go's memory limit, GuardHeap cancels the statements of one user after
// another. It cannot tell who has allocated the memory, so it begins with the user whose statements have recently
// been most active. If the heap still grows, GuardHeap also ends sessions. It returns when ctx is done.
//
// A single large allocation is too fast for the guard, and so is code that ignores cancellation.
func (p *Pool) GuardHeap(ctx context.Context, log *slog.Logger) {
	guard := heapGuard{pool: p, log: log}
	defer overLimitNow.Store(false)
	for interval := idleGuardInterval; retry.Sleep(ctx, interval); {
		heap := readHeapState()
		guard.check(heap)
		if interval = guardInterval; heap.mapped < heap.limit/2 {
			interval = idleGuardInterval
		}
	}
}

type heapGuard struct {
	pool *Pool
	log  *slog.Logger
	// canceledAt is the size of the heap when a user was last blamed, or 0 if the heap has had room since. A heap
	// that is full of other things than statements does not grow, and so costs only one user's statements.
	canceledAt uint64
	// criticalAt is the size of the live objects when they became critical or when sessions were last ended, or 0
	// while they are not critical. lastSteady is the last time that they were within a growthStep of criticalAt.
	criticalAt uint64
	lastSteady time.Time
	// ended counts how often each user's sessions were ended since the live objects became critical.
	ended map[string]int
	// shrunkAt is heapState.cycles when the guard last halved the caches, and roomSince is the time since which the heap
	// has had room for their next doubling.
	shrunkAt  uint64
	roomSince time.Time
}

// critical is the size from which the guard acts.
func (h heapState) critical() uint64 { return h.limit / 16 * 15 }

// growthStep is the growth of a critical heap after which the guard acts again.
func (h heapState) growthStep() uint64 { return h.limit / 64 }

func (g *heapGuard) check(heap heapState) {
	g.pool.sampleActivity()
	overLimitNow.Store(heap.objects > heap.limit || heap.overshoots(0))
	g.checkCaches(heap)
	g.checkStatements(heap)
	g.checkSessions(heap)
}

// checkCaches halves the caches before the heap is full, and doubles them once it has had room for a while.
func (g *heapGuard) checkCaches(heap heapState) {
	crowded, roomy := heap.full()/8*7, heap.full()/4*3
	switch {
	case heap.live > crowded && heap.cycles > g.shrunkAt+1: // only a collection that began later shows what a halving has freed
		g.pool.caches.halve(1)
		g.shrunkAt, g.roomSince = heap.cycles, time.Now()
	case heap.live > roomy:
		g.roomSince = time.Now()
	case time.Since(g.roomSince) >= cacheGrowthDelay && g.pool.caches.currentHalvings() > 0:
		g.pool.caches.halve(-1)
		g.roomSince = time.Now()
	}
}

// checkSessions ends the sessions and stored results of one user if the live objects keep growing although
// checkStatements has had its turn. Memory that outlives statements is then the likely cause.
func (g *heapGuard) checkSessions(heap heapState) {
	switch {
	case heap.live <= heap.critical():
		g.criticalAt = 0
	case g.criticalAt == 0:
		g.criticalAt, g.lastSteady, g.ended = heap.live, time.Now(), map[string]int{}
	case heap.live <= g.criticalAt+heap.growthStep():
		g.lastSteady = time.Now()
	case time.Since(g.lastSteady) >= sessionGrace:
		g.criticalAt, g.lastSteady = heap.live, time.Now()
		user, sessions := g.pool.largestSessions(g.ended)
		if g.ended[user]++; evictAll(sessions) {
			g.log.Warn("ended a user's sessions because the process is about to run out of memory", "user", user, "heap", Bytes(int64(heap.live)))
		}
	}
}

// evictAll evicts the accounts, and reports whether any of them had not been evicted before.
func evictAll(accounts []*Account) bool {
	isNew := slices.ContainsFunc(accounts, func(a *Account) bool { return a.evicted.Load() == nil })
	for _, a := range accounts {
		a.Evict(heapFullError())
	}
	return isNew
}

func (g *heapGuard) checkStatements(heap heapState) {
	// Garbage counts only beyond the limit, where it shows that the collector cannot keep up.
	size := heap.live
	if heap.objects > heap.limit {
		size = heap.objects
	}
	if size <= heap.full() {
		g.canceledAt = 0
	}
	if size <= max(heap.critical(), g.canceledAt+heap.growthStep()) {
		return
	}
	user, busiest := g.pool.busiestUser()
	// Waiting statements do not make the heap grow. They may hold memory, so they are the last resort.
	if len(busiest.statements) == 0 || busiest.activity < minActivity && size <= heap.limit {
		return
	}
	g.canceledAt = size
	// If all of them are canceled already, those that are still ending explain the growth.
	if evictAll(busiest.statements) {
		g.log.Warn("canceled a user's statements because the process is about to run out of memory", "user", user, "heap", Bytes(int64(size)))
	}
}

func (p *Pool) sampleActivity() {
	for _, u := range p.users() {
		u.each(func(a *Account) {
			if a.activity <<= 1; a.active.Swap(false) {
				a.activity |= 1
			}
		})
	}
}

// isIdle reports whether the account holds memory without doing work. That is true of a session or a stored result, and
// of a statement that was waiting at each of the heap guard's last 64 checks, such as an idle cursor.
func (a *Account) isIdle() bool {
	a.owner.mu.Lock()
	defer a.owner.mu.Unlock()
	return a.done == nil || a.activity == 0 && !a.active.Load()
}

// userLoad sums up the running statements of one user.
type userLoad struct {
	statements []*Account
	activity   int
	age        time.Duration
}

// busiestUser returns the user whose running statements are most active, or else oldest. It returns no
// statements if no user has reached minSuspectTime. Canceled statements count until they are overdue, because they
// allocate until their next check, and the guard must not blame another user for that.
func (p *Pool) busiestUser() (user string, busiest userLoad) {
	now := uptime()
	for _, u := range p.users() {
		var l userLoad
		u.each(func(a *Account) {
			if a.user != "" && !a.isSession() && !a.overdue() {
				l = userLoad{append(l.statements, a), l.activity + bits.OnesCount64(a.activity), l.age + now - a.opened}
			}
		})
		if l.age >= minSuspectTime && cmp.Or(cmp.Compare(l.activity, busiest.activity), cmp.Compare(l.age, busiest.age)) > 0 {
			user, busiest = u.name, l
		}
	}
	return user, busiest
}

// largestSessions returns the user whose sessions and stored results are likely to hold the most memory, and their
// accounts. It prefers users with a lower count in ended, because an innocent pool of connections is refilled at once,
// and must not shield a few sessions that leak.
func (p *Pool) largestSessions(ended map[string]int) (user string, sessions []*Account) {
	var most int64
	for _, u := range p.users() {
		var own []*Account
		var bytes int64
		u.each(func(a *Account) {
			if a.isSession() {
				own, bytes = append(own, a), bytes+a.Used()+unchargedSessionBytes
			}
		})
		if len(own) > 0 && (sessions == nil || cmp.Or(cmp.Compare(ended[user], ended[u.name]), cmp.Compare(bytes, most)) > 0) {
			user, sessions, most = u.name, own, bytes
		}
	}
	return user, sessions
}
