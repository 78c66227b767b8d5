package resource

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"weak"
)

// Charge is memory that an allocator has taken from an Account. Vectors share their arrays and are
// never freed explicitly, so a charge has no Release method. It ends when it becomes unreachable,
// and its holder therefore stores it next to the memory that it stands for.
type Charge struct {
	earlier *Charge // the holder's previous charge, which stays reachable with this one
	total   int64
}

// Total returns the bytes of c and of the holder's earlier charges. c may be nil.
func (c *Charge) Total() int64 {
	if c == nil {
		return 0
	}
	return c.total
}

// Growth describes the replacement of an array by a larger one.
type Growth struct {
	// Added is the difference between the sizes of the arrays, in bytes.
	Added int64
	// Copied is the number of bytes that exist twice during the replacement. They must fit within
	// the limit, but are not held.
	Copied int64
	// Provisional makes the charge end at the account's next Reserve. It is for the state of an
	// operator, which reserves the state's whole size after each batch.
	Provisional bool
}

// garbageAllowance is the number of charged bytes by which an account may exceed its limit. Only a
// garbage collection tells whether charged memory is still in use. The allowance ensures that a
// statement near its limit allocates at least half this much between two forced collections.
const garbageAllowance = 16 << 20

// chargeList holds the charges of an account that have not ended yet.
type chargeList struct {
	bytes       atomic.Int64 // the part of Account.used that is due to charges
	provisional atomic.Bool  // entries may contain a provisional charge

	mu      sync.Mutex
	entries []chargeEntry
	kept    int // len(entries) after the last search for unreachable charges
}

type chargeEntry struct {
	charge      weak.Pointer[Charge]
	bytes       int64
	provisional bool
}

func (e chargeEntry) unreachable() bool { return e.charge.Value() == nil }

// Charge charges for g before the new array is allocated. earlier is the holder's previous charge or
// nil, and the holder replaces it with the result. Charge fails and blocks like Reserve. A nil or
// closed account charges nothing, because a vector may outlive its statement.
func (a *Account) Charge(earlier *Charge, g Growth) (*Charge, error) {
	if peak := g.Added + g.Copied; a.Limit() > 0 && peak > a.limit && !a.closing.Load() {
		return earlier, overLimit(a.used.Load()+peak, a.limit)
	}
	return a.charge(earlier, g)
}

func (a *Account) charge(earlier *Charge, g Growth) (*Charge, error) {
	if a == nil || a.closing.Load() {
		return earlier, nil
	}
	peak := g.Added + g.Copied
	a.countCharged(peak)
	err := a.take(peak)

	l := &a.charges
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.closing.Load() { // Close may have missed what take has added
		a.releaseAll()
		return earlier, nil
	}
	if err != nil {
		a.countCharged(-peak)
		return earlier, err
	}
	a.releaseCharged(g.Copied)
	if len(l.entries) > 2*l.kept+16 && collecting.TryRLock() { // waiting would violate the lock order
		a.endCharges(chargeEntry.unreachable)
		collecting.RUnlock()
		l.kept = len(l.entries)
	}
	c := &Charge{earlier: earlier, total: earlier.Total() + g.Added}
	l.entries = append(l.entries, chargeEntry{weak.Make(c), g.Added, g.Provisional})
	if g.Provisional {
		l.provisional.Store(true)
	}
	return c, nil
}

// Buffers is the charge for buffers that their holder reuses for each batch. One vector of a batch is
// too small to be charged by its allocator, but a plan can have millions of them. The zero value is
// ready to use.
type Buffers struct {
	account *Account
	charge  *Charge
}

// minBufferBytes is the smallest growth that Buffers charges for.
const minBufferBytes = 4 << 10

// Covered returns the bytes that are charged.
func (b *Buffers) Covered() int64 { return b.charge.Total() }

// Covers reports whether buffers of n bytes need no further charge.
func (b *Buffers) Covers(n int64) bool { return n-b.Covered() < minBufferBytes }

// Cover raises the charge to n bytes of a, which may be nil. It fails and blocks like Reserve. Like
// all charges, buffers may exceed the account's limit by garbageAllowance, so a statement with a tiny
// limit can still process a batch.
func (b *Buffers) Cover(a *Account, n int64) (err error) {
	if a != b.account {
		*b = Buffers{account: a}
	}
	if !b.Covers(n) {
		b.charge, err = a.charge(b.charge, Growth{Added: n - b.Covered()})
	}
	return err
}

// Detach keeps the charge, but not the account, which would keep its statement in memory. It is for
// buffers that are complete and can outlive the statement.
func (b *Buffers) Detach() { b.account = nil }

// countCharged records that n more of the used bytes are due to charges.
func (a *Account) countCharged(n int64) {
	a.charges.bytes.Add(n)
	if a.pool != nil {
		a.pool.charged.Add(n)
	}
}

func (a *Account) releaseCharged(n int64) {
	a.Release(n)
	a.countCharged(-n)
}

// endCharges releases the charges for which ended returns true. The caller holds a.charges.mu.
func (a *Account) endCharges(ended func(chargeEntry) bool) {
	a.charges.entries = slices.DeleteFunc(a.charges.entries, func(e chargeEntry) bool {
		if !ended(e) {
			return false
		}
		a.releaseCharged(e.bytes)
		return true
	})
}

func (a *Account) endProvisionalCharges() {
	if l := &a.charges; l.provisional.Load() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.provisional.Store(false)
		a.endCharges(func(e chargeEntry) bool { return e.provisional })
	}
}

// endUnreachableCharges ends the charges that past garbage collections have found unreachable. The
// caller holds collecting.
func (a *Account) endUnreachableCharges() {
	a.charges.mu.Lock()
	defer a.charges.mu.Unlock()
	a.endCharges(chargeEntry.unreachable)
}

// exceedsLimit reports whether the account is over its limit even without its garbage. It forces a
// garbage collection only if that can change the answer.
func (a *Account) exceedsLimit() bool {
	return a.reserved() > a.limit || !a.fitsWithoutGarbage(func(collected bool) bool {
		allowance := int64(garbageAllowance)
		if collected {
			allowance /= 2
		}
		a.endUnreachableCharges()
		return a.used.Load()-min(a.charges.bytes.Load(), allowance) <= a.limit
	})
}

// collecting is held for reading to search for unreachable charges, and for writing to force a garbage
// collection. Reading a weak pointer during a collection keeps its target alive in that collection, so
// one worker's search would make all garbage look like memory in use to another worker.
var collecting sync.RWMutex

// futileCollections counts the forced collections that did not free enough memory for their callers.
var futileCollections atomic.Uint64

// fitsWithoutGarbage calls fits, which may end unreachable charges, until it returns true. It forces a
// garbage collection before the last call.
func (a *Account) fitsWithoutGarbage(fits func(collected bool) bool) bool {
	collecting.RLock()
	ok := fits(false)
	collecting.RUnlock()
	if ok {
		return true
	}
	futile := futileCollections.Load()
	collecting.Lock()
	defer collecting.Unlock()
	if fits(false) { // another goroutine has collected meanwhile
		return true
	}
	// If the memory is in use, the waiting workers must not each force a collection. Of two collections
	// that have ended during the wait, the second also began during it, and has seen the caller's garbage.
	// A canceled statement frees more by ending.
	if futileCollections.Load()-futile >= 2 || a.Canceled() {
		return fits(true)
	}
	runtime.GC()
	if ok = fits(true); !ok {
		futileCollections.Add(1)
	}
	return ok
}
