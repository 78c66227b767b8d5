package resource

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Pool is the memory shared by all statements of a process. It is safe for concurrent use, and nil
// is unlimited.
//
// When the pool is exhausted, the largest statement is canceled, not the one that happens to
// allocate. Smaller statements wait for its memory. The largest statement is chosen among those of
// the user who holds the most, so that a user cannot displace others with many small statements. An application
// counts as one user, and loses the statements of the subject who holds the most.
type Pool struct {
	size int64
	used atomic.Int64
	// charged is the part of used that is due to charges, some of which may be garbage.
	charged atomic.Int64
	claimed atomic.Int64 // the bytes that running searches for garbage want to take; not part of used
	// forced is the part of used that Hold and Track have taken although it did not fit.
	forced atomic.Int64
	// unallocated is the part of used whose reservations are waiting for room in the heap.
	unallocated atomic.Int64
	// heapRefused is true if a reservation has failed for lack of room in the heap since the heap guard's last check.
	heapRefused atomic.Bool

	mu            sync.Mutex
	byUser        map[string]*userMemory
	byApplication map[string]*applicationMemory
	held          int64 // bytes taken by Hold

	// freed wakes the statements that wait for memory. If there are any when memory is released,
	// the channel is closed and replaced.
	freed   atomic.Pointer[chan struct{}]
	waiting atomic.Int32
	// reclaimTimeout is how long a statement waits for a canceled, larger statement to release its
	// memory.
	reclaimTimeout time.Duration

	caches cacheSet

	builds      *semaphore.Weighted // the budget of RunBuild, in bytes
	urgentBuild *semaphore.Weighted // held by the one urgent build that exceeds the budget
	turn        statementTurn
}

// NewPool returns a pool of size bytes.
func NewPool(size int64) *Pool {
	p := &Pool{size: size, byUser: map[string]*userMemory{}, byApplication: map[string]*applicationMemory{}, reclaimTimeout: 5 * time.Second}
	p.builds, p.urgentBuild = semaphore.NewWeighted(p.buildBudget()), semaphore.NewWeighted(1)
	p.freed.Store(new(make(chan struct{})))
	return p
}

// Open returns the memory account for a new statement. If limit is 0, only the pool's size limits
// it. end must cancel the statement; the pool calls it, from any goroutine, to reclaim the
// statement's memory. The end of ctx aborts a wait for memory.
func (p *Pool) Open(ctx context.Context, limit int64, end func(error)) *Account {
	return p.OpenFor(ctx, "", limit, end)
}

// OpenFor is like Open, for memory that a user is responsible for. With a context that never ends, the account
// counts as a session, which holds memory without doing work.
func (p *Pool) OpenFor(ctx context.Context, user string, limit int64, end func(error)) *Account {
	return p.open(&Account{user: user, limit: limit, end: end, ctx: ctx, done: ctx.Done()})
}

// Track returns an account that holds n bytes which a user's statement cannot avoid, such as the buffers of a network
// stream. The caller must close it. Track overdraws the pool instead of waiting or evicting, because the statement may be
// sending rows in order to free memory. Later reservations make room, and may call end.
func (p *Pool) Track(ctx context.Context, user string, n int64, end func(error)) *Account {
	if p == nil {
		return nil
	}
	a := p.OpenFor(ctx, user, 0, end)
	a.MarkActive()
	a.count(n)
	if !p.tryTake(a, n) {
		a.forced = n
		p.forced.Add(n)
		p.used.Add(n)
	}
	return a
}

// Hold takes n bytes for work that must not fail because of statements, and
// returns a function that releases them. If the pool is exhausted, Hold cancels the largest statement.
// It overdraws the pool if that frees nothing in time, or once done is closed.
//
// So that small statements can always run, all holds together count for at most three quarters of the pool.
// Hold does not wait for other holds, so segment builds use RunBuild instead.
func (p *Pool) Hold(done <-chan struct{}, n int64) (release func()) {
	if p == nil {
		return func() {}
	}
	p.mu.Lock()
	n = min(n, p.buildBudget()-p.held)
	p.held += n
	p.mu.Unlock()
	var forced int64
	if p.reserve(&Account{done: done}, n) != nil { // the pool does not know the account, so it never cancels it
		forced = n
		p.forced.Add(forced)
		p.used.Add(forced)
	}
	return func() {
		p.mu.Lock()
		p.held -= n
		p.mu.Unlock()
		p.release(n)
		p.forced.Add(-forced)
	}
}

// Size returns the bytes of the pool.
func (p *Pool) Size() int64 {
	if p == nil {
		return 0
	}
	return p.size
}

// Used returns the bytes that statements hold together.
func (p *Pool) Used() int64 {
	if p == nil {
		return 0
	}
	return p.used.Load()
}

func (p *Pool) reserve(a *Account, n int64) error {
	if p == nil || p.tryTake(a, n) || p.overdraw(a, n) {
		return nil
	}
	return p.reclaim(a, n)
}

// tryTake takes n bytes for a if they are free.
func (p *Pool) tryTake(a *Account, n int64) bool {
	return p.takeWithin(p.sizeFor(a)-p.claimed.Load(), n)
}

// sizeFor returns the size up to which a may fill the pool. A session takes over syntax trees and plans that
// already exist, so they are uncharged while it waits. The statements of its user must leave room for them. Otherwise
// they would use the released bytes to allocate ever more of them.
func (p *Pool) sizeFor(a *Account) int64 {
	if a.user == "" || a.isSession() {
		return p.size
	}
	return p.size - a.owner.awaited.Load()
}

// takeWithin takes n bytes if at most limit bytes are in use afterwards.
func (p *Pool) takeWithin(limit, n int64) bool {
	// Adding first would let a large request that fails make the small requests of other users fail too.
	for used := p.used.Load(); used+n <= limit; used = p.used.Load() {
		if p.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
	return false
}

// A user who holds at most 1/lightUserShare of the pool may overdraw it, until it is 1/overdraftShare too full.
const lightUserShare, overdraftShare = 128, 32

// overdraw takes n bytes from the exhausted pool if the user of a holds very little. That user's small query
// would otherwise wait for each allocation behind all statements of the user who has exhausted the pool. Each of
// an application's many subjects can be light, so they leave half of the overdraft to other users.
func (p *Pool) overdraw(a *Account, n int64) bool {
	overdraft := p.size / overdraftShare
	if application(a.user) != "" {
		overdraft /= 2
	}
	return p.isLight(a) && p.takeWithin(p.size+p.forced.Load()+overdraft, n)
}

// isLight reports whether the user of a holds very little memory, including the reservations in progress.
func (p *Pool) isLight(a *Account) bool {
	return a.user != "" && a.owner.used.Load() <= p.size/lightUserShare
}

// reclaim cancels the largest statement and waits for its memory. It fails if a is the largest.
func (p *Pool) reclaim(a *Account, n int64) error {
	if n > p.size || a.reserved() > p.size { // the account already includes n
		return p.overPool(a.Used())
	}
	if a.isSession() {
		a.owner.awaited.Add(n)
		defer a.owner.awaited.Add(-n)
	}
	if p.charged.Load() > 0 && p.takeFromGarbage(a, n) {
		return nil
	}
	if a.Used() > p.size {
		return p.overPool(a.Used())
	}
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	deadline := time.NewTimer(p.reclaimTimeout)
	defer deadline.Stop()
	recheck := time.NewTicker(evictionGrace / 6)
	defer recheck.Stop()
	var largest *Account
	var largestBytes int64
	for {
		freed := *p.freed.Load()
		// Every release wakes all waiters, so they search again only once their choice has given up its memory.
		if largest.Used() <= largestBytes/2 {
			largest = p.victim(a)
			largestBytes = largest.Used()
		}
		// A claim is no reason to cancel a statement, and its end would wake nobody.
		if p.takeWithin(p.sizeFor(a), n) || p.overdraw(a, n) {
			return nil
		}
		if largest == a || largest == nil || a.evicted.Load() != nil || a.Canceled() {
			return p.overPool(a.Used())
		}
		if largest.evicted.Load() == nil { // every release wakes all waiters, which must not each format an error
			p.recordShortage(largest, 0)
			largest.Evict(p.overPool(largest.Used()))
		}
		select {
		case <-freed:
		case <-recheck.C:
			if largest.overdue() {
				largest = nil
			}
		case <-a.done:
			return p.overPool(a.Used() + n)
		case <-deadline.C:
			return p.overPool(a.Used() + n)
		}
	}
}

// takeFromGarbage ends unreachable charges and takes n bytes if they fit then. It forces a garbage
// collection if they do not fit otherwise.
func (p *Pool) takeFromGarbage(a *Account, n int64) bool {
	var accounts []*Account
	for _, u := range p.users() {
		u.each(func(a *Account) {
			if a.charges.bytes.Load() > 0 {
				accounts = append(accounts, a)
			}
		})
	}
	return a.fitsWithoutGarbage(func(bool) bool {
		p.claimed.Add(n) // keeps tryTake from the bytes that become free; all other ways to take memory ignore the claim
		defer p.claimed.Add(-n)
		for _, a := range accounts {
			a.endUnreachableCharges()
		}
		return p.takeWithin(p.sizeFor(a), n)
	})
}

// largest returns the largest account of the user who holds the most, or nil if the pool has no accounts.
func (p *Pool) largest() (largest *Account) {
	most := [2]int64{-1}
	for _, u := range p.users() {
		if share := u.share(); slices.Compare(share[:], most[:]) > 0 {
			if a := u.largest(); a != nil {
				largest, most = a, share
			}
		}
	}
	return largest
}

// victim returns the account to evict for the sake of requester, or nil. Work that cannot be interrupted must not shield
// the rest of its user's memory from other users, so an overdue account yields to that user's next largest.
func (p *Pool) victim(requester *Account) *Account {
	largest := p.largest()
	if largest != nil && largest.user != "" && largest.user != requester.user && largest.overdue() {
		least := p.size / lightUserShare // evicting a smaller account would not help
		largest.owner.each(func(a *Account) {
			if a.Used() > least && !a.overdue() {
				largest, least = a, a.Used()
			}
		})
	}
	return largest
}

func (p *Pool) release(n int64) {
	if p == nil {
		return
	}
	p.used.Add(-n)
	if p.waiting.Load() > 0 {
		close(*p.freed.Swap(new(make(chan struct{}))))
	}
}

// heldBytes returns the bytes that Hold has taken or is waiting for.
func (p *Pool) heldBytes() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held
}

func (p *Pool) overPool(need int64) error {
	return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the query needs %s, but the limit for all queries in this process is %s", Bytes(need), Bytes(p.size)).
		WithDetail("%s are in use. Seals, merges and other segment builds need %s.", Bytes(p.Used()), Bytes(p.heldBytes())).
		WithHint("Reduce the amount of data that the query holds in memory, retry when the load is lower, or give the process more memory.")
}
