package resource

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Account tracks the memory of one statement in this process. It is safe for concurrent use. The
// zero value and nil impose no limit.
//
// The allocator of vectors calls Charge before it allocates. Operators call Reserve for the state
// that they keep. If Reserve fails, an operator that can spill or drop cached data does so, releases
// the memory and retries. Others return the error (SQLSTATE 53200).
type Account struct {
	pool  *Pool
	owner *userMemory // nil without a pool
	user  string      // "" if no user is responsible
	limit int64       // 0: limited only by the pool
	used  atomic.Int64
	peak  atomic.Int64
	taken atomic.Int64 // the sum of all reservations and charges, released or not
	// end cancels the statement when the pool is exhausted and picks this statement to free memory.
	end     func(error)
	ctx     context.Context           // ends with the statement; nil without a pool
	done    <-chan struct{}           // ctx.Done(), which is nil for a session
	evicted atomic.Pointer[time.Time] // when Evict was first called, or nil
	closing atomic.Bool
	opened  time.Duration // as returned by uptime
	scoped  bool          // see OpenScoped
	forced  int64         // this account's part of Pool.forced
	charges chargeList

	active atomic.Bool // MarkActive was called since the heap guard's last check
	// activity has one bit with the value of active for each of the last 64 checks. owner.mu guards it.
	activity uint64
	// observer is the Activity of ctx, or nil.
	observer *Activity
}

// NewAccount returns an account without a pool. A limit of 0 means unlimited.
func NewAccount(limit int64) *Account { return &Account{limit: limit} }

// OpenScratch returns a second account of the same statement, for work that never releases what it
// reserves. The caller must close it. The result is nil if a is.
func (a *Account) OpenScratch() *Account {
	if a == nil {
		return nil
	}
	return a.pool.open(&Account{user: a.user, ctx: a.ctx, done: a.done, limit: a.limit, end: a.end, scoped: a.scoped})
}

// Evict cancels the statement as if the pool needed its memory. a may be nil.
func (a *Account) Evict(why error) {
	if a != nil && a.end != nil && a.evicted.CompareAndSwap(nil, new(time.Now())) {
		a.end(why)
	}
}

// evictAndWait evicts a, and waits until a has released half of its memory or is overdue, or until ctx is done. It
// returns the bytes by which a has shrunk.
func (a *Account) evictAndWait(ctx context.Context, why error) int64 {
	held := a.Used()
	a.Evict(why)
	for retry.Sleep(ctx, guardInterval) && a.Used() > held/2 && !a.overdue() {
	}
	return held - a.Used()
}

// evictionGrace is how long an evicted account has to release its memory before the pool turns to another one.
const evictionGrace = 3 * time.Second

// overdue reports whether a was evicted at least evictionGrace ago.
func (a *Account) overdue() bool {
	at := a.evicted.Load()
	return at != nil && time.Since(*at) >= evictionGrace
}

// isSession reports whether a belongs to a user's session or stored result. Only a statement's account has done.
func (a *Account) isSession() bool { return a.user != "" && a.done == nil }

// Pool returns the pool of a. Both may be nil.
func (a *Account) Pool() *Pool {
	if a == nil {
		return nil
	}
	return a.pool
}

// User returns the user who is responsible for a, or "".
func (a *Account) User() string {
	if a == nil {
		return ""
	}
	return a.user
}

// Reserve reserves n bytes, or none if it fails. It may block while the pool reclaims memory. A
// negative n releases memory.
func (a *Account) Reserve(n int64) error {
	if a == nil {
		return nil
	}
	a.endProvisionalCharges()
	if n <= 0 {
		a.Release(-n)
		return nil
	}
	return a.take(n)
}

// Check fails and blocks like Reserve, but keeps nothing reserved. n must not be negative.
func (a *Account) Check(n int64) error {
	if err := a.Reserve(n); err != nil {
		return err
	}
	a.Release(n)
	return nil
}

// TryReserve reserves n bytes if they are free, and reports whether it did. It neither waits nor cancels a statement.
func (a *Account) TryReserve(n int64) bool {
	if a == nil {
		return true
	}
	if now := a.count(n); a.limit > 0 && now > a.limit || a.pool != nil && !a.pool.tryTake(a, n) && !a.pool.overdraw(a, n) {
		a.count(-n)
		return false
	}
	return true
}

// take adds n bytes to the account and its pool, or none if it fails.
func (a *Account) take(n int64) error {
	a.MarkActive()
	now := a.count(n)
	if a.limit > 0 && now > a.limit && a.exceedsLimit() {
		a.count(-n)
		return overLimit(now, a.limit)
	}
	if err := a.pool.reserve(a, n); err != nil {
		a.count(-n)
		return a.refuse(n, err)
	}
	if taken := a.taken.Add(n); a.pool != nil && (taken/heapCheckBytes != (taken-n)/heapCheckBytes || overLimitNow.Load()) {
		if err := a.pool.checkHeap(a, uint64(n)); err != nil {
			a.Release(n)
			return a.refuse(n, err)
		}
	}
	for p := a.peak.Load(); now > p && !a.peak.CompareAndSwap(p, now); p = a.peak.Load() {
	}
	return nil
}

// count adds n to the bytes of the account and of its user, and returns those of the account.
func (a *Account) count(n int64) int64 {
	if a.owner != nil {
		a.owner.count(n)
	}
	return a.used.Add(n)
}

// refuse returns err, which reports that the process lacks n bytes for a, and cancels the scope of a.
func (a *Account) refuse(n int64, err error) error {
	a.pool.recordShortage(a, n)
	if a.scoped {
		a.end(err)
	}
	return err
}

// MarkActive tells the heap guard and the statement's Activity that the statement is computing and not waiting.
// Reservations and checks for cancellation call it.
func (a *Account) MarkActive() {
	if a == nil {
		return
	}
	if mark(&a.active); a.observer != nil {
		mark(&a.observer.marked)
	}
}

// Canceled reports whether the account's statement has been canceled but has not ended yet.
func (a *Account) Canceled() bool {
	if a == nil {
		return false
	}
	a.MarkActive()
	select {
	case <-a.done:
		return !a.closing.Load()
	default:
		return false
	}
}

// Context returns the context of the account's statement. Its cause says why Canceled is true.
func (a *Account) Context() context.Context { return a.ctx }

// Release releases n bytes.
func (a *Account) Release(n int64) {
	if a == nil || n <= 0 {
		return
	}
	a.count(-n)
	a.pool.release(n)
}

// Used returns the bytes that are held.
func (a *Account) Used() int64 {
	if a == nil {
		return 0
	}
	return a.used.Load()
}

// reserved returns the bytes that are held, without charges.
func (a *Account) reserved() int64 { return a.used.Load() - a.charges.bytes.Load() }

// Peak returns the highest number of bytes that were reserved at one time.
func (a *Account) Peak() int64 {
	if a == nil {
		return 0
	}
	return a.peak.Load()
}

// Limit returns the statement's own limit, 0 for none.
func (a *Account) Limit() int64 {
	if a == nil {
		return 0
	}
	return a.limit
}

// smallShare is the memory usage up to which a statement does not spill merely because the shared
// pool is nearly full.
const smallShare = 16 << 20

// UnderPressure reports whether n more bytes would take the account past half of its limit or of
// the pool, or the pool past three quarters. Operators start to spill then, while they still have
// the memory to do so. Charges are ignored, so that spilling does not depend on the timing of the
// garbage collector.
func (a *Account) UnderPressure(n int64) bool {
	if a == nil {
		return false
	}
	now := a.reserved() + n
	if a.limit > 0 && now > a.limit/2 {
		return true
	}
	return a.pool != nil && now > smallShare && (now > a.pool.size/2 || a.pool.used.Load()-a.pool.charged.Load()+n > a.pool.size/4*3)
}

// PoolIsBusy reports whether more than a third of the pool is in use, including charges. Buffers whose
// size only affects speed stop growing then.
func (a *Account) PoolIsBusy() bool { return a != nil && a.pool.Used() > a.pool.Size()/3 }

// Close releases all remaining memory. The account must not be used afterwards.
func (a *Account) Close() {
	if a == nil || a.closing.Swap(true) {
		return
	}
	a.pool.leave(a)
	a.charges.mu.Lock()
	defer a.charges.mu.Unlock()
	a.releaseAll()
	if a.forced > 0 {
		a.pool.forced.Add(-a.forced)
	}
}

// releaseAll empties the account. The caller holds a.charges.mu.
func (a *Account) releaseAll() {
	a.charges.entries = nil
	if charged := a.charges.bytes.Swap(0); a.pool != nil {
		a.pool.charged.Add(-charged)
	}
	if n := a.used.Swap(0); a.pool != nil {
		a.owner.count(-n)
		a.pool.release(n)
	}
}

func overLimit(need, limit int64) error {
	return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the query needs %s, but its limit is %s (memory_limit)", Bytes(need), Bytes(limit)).
		WithHint("Reduce the amount of data that the query holds in memory, or increase memory_limit.")
}

// Reservation is a resizable part of an Account. It is not safe for concurrent use.
type Reservation struct {
	Account *Account
	held    int64
}

// Held returns the reserved bytes.
func (r *Reservation) Held() int64 { return r.held }

// Set resizes the reservation to n bytes. On failure it is unchanged.
func (r *Reservation) Set(n int64) error {
	if err := r.Account.Reserve(n - r.held); err != nil {
		return err
	}
	r.held = n
	return nil
}
