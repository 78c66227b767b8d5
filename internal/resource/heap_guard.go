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

// GuardHeap is the backstop for memory that statements allocate without charging it, which checkHeap never
// sees. While the heap grows close to Go's memory limit, GuardHeap cancels the statements of one user after
// another. It cannot tell who has allocated the memory, so it begins with the user whose statements have recently
// been most active. It returns when ctx is done.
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
}

func (g *heapGuard) check(heap heapState) {
	g.pool.sampleActivity()
	overLimitNow.Store(heap.objects > heap.limit || heap.overshoots(0))
	// Garbage counts only beyond the limit, where it shows that the collector cannot keep up.
	size := heap.live
	if heap.objects > heap.limit {
		size = heap.objects
	}
	if size <= heap.full() {
		g.canceledAt = 0
	}
	if size <= max(heap.limit/16*15, g.canceledAt+heap.limit/64) {
		return
	}
	user, busiest := g.pool.busiestUser()
	// Waiting statements do not make the heap grow. They may hold memory, so they are the last resort.
	if len(busiest.statements) == 0 || busiest.activity < minActivity && size <= heap.limit {
		return
	}
	g.canceledAt = size
	if !slices.ContainsFunc(busiest.statements, func(a *Account) bool { return a.evicted.Load() == nil }) {
		return // the canceled statements that are still ending explain the growth
	}
	for _, a := range busiest.statements {
		a.Evict(heapFullError())
	}
	g.log.Warn("canceled a user's statements because the process is about to run out of memory", "user", user, "heap", Bytes(int64(size)))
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
			if a.user != "" && a.done != nil && !a.overdue() { // only a statement's account has done
				l = userLoad{append(l.statements, a), l.activity + bits.OnesCount64(a.activity), l.age + now - a.opened}
			}
		})
		if l.age >= minSuspectTime && cmp.Or(cmp.Compare(l.activity, busiest.activity), cmp.Compare(l.age, busiest.age)) > 0 {
			user, busiest = u.name, l
		}
	}
	return user, busiest
}
