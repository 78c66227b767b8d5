package resource

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Pool is the memory shared by all statements of a process. It is safe for concurrent use, and nil
// is unlimited.
//
// When the pool is exhausted, the largest statement is canceled, not the one that happens to
// allocate. Smaller statements wait for its memory. The largest statement is chosen among those of
// the user who holds the most, so that a user cannot displace others with many small statements.
type Pool struct {
	size int64
	used atomic.Int64
	// charged is the part of used that is due to charges, some of which may be garbage.
	charged atomic.Int64
	claimed atomic.Int64 // the bytes that running searches for garbage want to take; not part of used

	mu       sync.Mutex
	accounts map[*Account]struct{}
	held     int64 // bytes taken by Hold
	// freed wakes the statements that wait for memory. If there are any when memory is released,
	// the channel is closed and replaced.
	freed   chan struct{}
	waiting atomic.Int32
	// reclaimTimeout is how long a statement waits for a canceled, larger statement to release its
	// memory.
	reclaimTimeout time.Duration
}

// NewPool returns a pool of size bytes.
func NewPool(size int64) *Pool {
	return &Pool{size: size, accounts: map[*Account]struct{}{}, freed: make(chan struct{}), reclaimTimeout: 5 * time.Second}
}

// Open returns the memory account for a new statement. If limit is 0, only the pool's size limits
// it. end must cancel the statement; the pool calls it, from any goroutine, to reclaim the
// statement's memory. Closing done aborts a wait for memory.
func (p *Pool) Open(done <-chan struct{}, limit int64, end func(error)) *Account {
	return p.OpenFor("", done, limit, end)
}

// OpenFor is like Open, for memory that a user is responsible for.
func (p *Pool) OpenFor(user string, done <-chan struct{}, limit int64, end func(error)) *Account {
	return p.open(&Account{user: user, limit: limit, end: end, done: done})
}

func (p *Pool) open(a *Account) *Account {
	if p != nil {
		a.pool, a.opened = p, uptime()
		p.mu.Lock()
		p.accounts[a] = struct{}{}
		p.mu.Unlock()
	}
	return a
}

// Hold takes n bytes for work that must not fail because of statements, such as a segment build, and
// returns a function that releases them. If the pool is exhausted, Hold cancels the largest statement.
// It overdraws the pool if that frees nothing in time, or once done is closed.
//
// Callers limit their own concurrency. So that small statements can always run, all holds together
// count for at most three quarters of the pool.
func (p *Pool) Hold(done <-chan struct{}, n int64) (release func()) {
	if p == nil {
		return func() {}
	}
	p.mu.Lock()
	n = min(n, p.size/4*3-p.held)
	p.held += n
	p.mu.Unlock()
	if p.reserve(&Account{done: done}, n) != nil { // the pool does not know the account, so it never cancels it
		p.used.Add(n)
	}
	return func() {
		p.mu.Lock()
		p.held -= n
		p.mu.Unlock()
		p.release(n)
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
	if p == nil || p.tryTake(n) || p.overdraw(a, n) {
		return nil
	}
	return p.reclaim(a, n)
}

// tryTake takes n bytes if they are free.
func (p *Pool) tryTake(n int64) bool { return p.takeWithin(p.size-p.claimed.Load(), n) }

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
// would otherwise wait for each allocation behind all statements of the user who has exhausted the pool.
func (p *Pool) overdraw(a *Account, n int64) bool {
	return a.user != "" && p.isLight(a.user) && p.takeWithin(p.size+p.size/overdraftShare, n)
}

// isLight reports whether a user holds very little memory, including the reservations in progress.
func (p *Pool) isLight(user string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	var held int64
	for a := range p.accounts {
		if a.user == user {
			if held += a.Used(); held > p.size/lightUserShare {
				return false
			}
		}
	}
	return true
}

// reclaim cancels the largest statement and waits for its memory. It fails if a is the largest.
func (p *Pool) reclaim(a *Account, n int64) error {
	if n > p.size || a.reserved() > p.size { // the account already includes n
		return p.overPool(a.Used())
	}
	if p.charged.Load() > 0 && p.takeFromGarbage(n) {
		return nil
	}
	if a.Used() > p.size {
		return p.overPool(a.Used())
	}
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	deadline := time.NewTimer(p.reclaimTimeout)
	defer deadline.Stop()
	for {
		freed, largest := p.largest()
		if p.tryTake(n) {
			return nil
		}
		if largest == a || largest == nil || a.ended.Load() {
			return p.overPool(a.Used())
		}
		if !largest.ended.Swap(true) {
			largest.end(p.overPool(largest.Used()))
		}
		select {
		case <-freed:
		case <-a.done:
			return p.overPool(a.Used() + n)
		case <-deadline.C:
			return p.overPool(a.Used() + n)
		}
	}
}

// takeFromGarbage ends unreachable charges and takes n bytes if they fit then. It forces a garbage
// collection if they do not fit otherwise.
func (p *Pool) takeFromGarbage(n int64) bool {
	p.mu.Lock()
	accounts := slices.Collect(maps.Keys(p.accounts))
	p.mu.Unlock()
	return fitsWithoutGarbage(func(bool) bool {
		p.claimed.Add(n) // keeps tryTake from the bytes that become free; light users and concurrent searches ignore the claim
		defer p.claimed.Add(-n)
		for _, a := range accounts {
			a.endUnreachableCharges()
		}
		return p.takeWithin(p.size, n)
	})
}

// largest returns a channel that is closed at the next release, and the largest account of the user
// who holds the most.
func (p *Pool) largest() (<-chan struct{}, *Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	byUser := map[string]int64{}
	for a := range p.accounts {
		if a.user != "" {
			byUser[a.user] += a.Used()
		}
	}
	share := func(a *Account) int64 { return cmp.Or(byUser[a.user], a.Used()) }
	var most *Account
	for a := range p.accounts {
		if most == nil || cmp.Or(cmp.Compare(share(a), share(most)), cmp.Compare(a.Used(), most.Used())) > 0 {
			most = a
		}
	}
	return p.freed, most
}

func (p *Pool) release(n int64) {
	if p == nil {
		return
	}
	p.used.Add(-n)
	if p.waiting.Load() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.freed)
	p.freed = make(chan struct{})
}

func (p *Pool) leave(a *Account) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.accounts, a)
}

func (p *Pool) overPool(need int64) error {
	return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the query needs %s, but the limit for all queries in this process is %s", Bytes(need), Bytes(p.size)).
		WithHint("Reduce the amount of data that the query holds in memory, retry when the load is lower, or give the process more memory.")
}
