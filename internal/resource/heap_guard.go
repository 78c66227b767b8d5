package resource

import (
	"context"
	"log/slog"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// GuardHeap looks at the heap every guardInterval, or every idleGuardInterval while it is less than half full.
	guardInterval, idleGuardInterval = 10 * time.Millisecond, 100 * time.Millisecond
	// minSuspectTime is how long a user's statements must have run in total before the guard cancels them.
	minSuspectTime = 500 * time.Millisecond
)

// GuardHeap is the backstop for memory that statements allocate without charging it, which checkHeap never
// sees. While the heap grows close to Go's memory limit, GuardHeap cancels the statements of one user after
// another. It cannot tell who has allocated the memory, so it begins with the user whose statements have run
// for the longest time in total. It returns when ctx is done.
//
// A single large allocation is too fast for the guard, and so is code that ignores cancellation.
func (p *Pool) GuardHeap(ctx context.Context, log *slog.Logger) {
	guard := heapGuard{pool: p, log: log}
	for interval := idleGuardInterval; retry.Sleep(ctx, interval); {
		heap := readHeapState()
		guard.check(heap)
		if interval = guardInterval; heap.objects < heap.limit/2 {
			interval = idleGuardInterval
		}
	}
}

type heapGuard struct {
	pool *Pool
	log  *slog.Logger
	// canceledAt is the size of the heap at the last cancellation, or 0 if the heap has had room since. A heap
	// that is full of other things than statements does not grow, and so costs only one user's statements.
	canceledAt uint64
}

func (g *heapGuard) check(heap heapState) {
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
	user, statements := g.pool.busiestUser()
	if len(statements) == 0 {
		return
	}
	g.canceledAt = size
	for _, a := range statements {
		if !a.ended.Swap(true) {
			a.end(heapFullError())
		}
	}
	g.log.Warn("canceled a user's statements because the process is about to run out of memory", "user", user, "heap", Bytes(int64(size)))
}

// busiestUser returns the user whose running statements are oldest in total, and the accounts of these
// statements. It returns no accounts if no user has reached minSuspectTime.
func (p *Pool) busiestUser() (user string, statements []*Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, longest := uptime(), minSuspectTime
	running, times := map[string][]*Account{}, map[string]time.Duration{}
	for a := range p.accounts {
		if a.user == "" || a.done == nil || a.ended.Load() { // only a statement's account has done
			continue
		}
		running[a.user] = append(running[a.user], a)
		if times[a.user] += now - a.opened; times[a.user] >= longest {
			user, longest = a.user, times[a.user]
		}
	}
	return user, running[user]
}
