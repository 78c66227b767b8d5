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
)

// GuardHeap resizes the caches to the room in the heap (see AddCache).
//
// It is also the backstop for memory that statements allocate without charging it, which checkHeap never
// sees. While the heap grows close to Go's memory limit, GuardHeap cancels the statements of one user after
// another. It cannot tell who has allocated the memory, so it begins with the user whose statements have recently
// been most active. If the heap still grows, or stays too full for statements, GuardHeap also ends sessions (see
// sessionGuard). It returns when ctx is done.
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
	sessions   sessionGuard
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
	g.sampleActivity()
	overLimitNow.Store(heap.objects > heap.limit || heap.overshoots(0))
	g.checkCaches(heap)
	g.checkStatements(heap)
	if user, ended := g.sessions.check(g.pool, heap); ended {
		g.log.Warn("ended a user's sessions because the process is short of memory", "user", user, "heap", Bytes(int64(heap.live)))
	}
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

func (g *heapGuard) sampleActivity() {
	for _, u := range g.pool.users() {
		u.each(func(a *Account) {
			if a.activity <<= 1; a.active.Swap(false) {
				a.activity |= 1
				g.sessions.layers.recordActivity(u.name)
			}
		})
	}
}

// userLoad sums up the running statements of one user.
type userLoad struct {
	statements []*Account
	activity   int
	age        time.Duration
}

func (l *userLoad) add(other userLoad) {
	l.statements, l.activity, l.age = append(l.statements, other.statements...), l.activity+other.activity, l.age+other.age
}

func compareLoads(a, b userLoad) int {
	return cmp.Or(cmp.Compare(a.activity, b.activity), cmp.Compare(a.age, b.age))
}

// busiestUser returns the user whose running statements are most active, or else oldest. It returns no
// statements if no user has reached minSuspectTime. Canceled statements count until they are overdue, because they
// allocate until their next check, and the guard must not blame another user for that.
//
// An application counts as one user, but only the statements of its busiest subjects are returned.
func (p *Pool) busiestUser() (user string, busiest userLoad) {
	now, subjects := uptime(), map[string][]userLoad{}
	for _, u := range p.users() {
		var l userLoad
		u.each(func(a *Account) {
			if a.user != "" && !a.isSession() && !a.overdue() {
				l.add(userLoad{[]*Account{a}, bits.OnesCount64(a.activity), now - a.opened})
			}
		})
		name := groupOf(u.name)
		subjects[name] = append(subjects[name], l)
	}
	for name, loads := range subjects {
		var total userLoad
		for _, l := range loads {
			total.add(l)
		}
		if total.age >= minSuspectTime && compareLoads(total, busiest) > 0 {
			user, busiest = name, total
		}
	}
	busiest.statements = busierHalf(subjects[user], busiest)
	return user, busiest
}

// busierHalf returns the statements of the busiest loads that together make up half of total.
func busierHalf(loads []userLoad, total userLoad) []*Account {
	slices.SortFunc(loads, func(a, b userLoad) int { return compareLoads(b, a) })
	var half userLoad
	for _, l := range loads {
		if half.add(l); compareLoads(userLoad{activity: 2 * half.activity, age: 2 * half.age}, total) >= 0 {
			break
		}
	}
	return half.statements
}
