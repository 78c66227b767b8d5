package resource

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// The heap can be fuller than the pool suggests. It holds a statement's memory until the next garbage collection
// has finished, and reservations are only estimates. Go's memory limit is soft, so a container would then kill
// the process. Near that limit, statements therefore wait for a collection and for the caches to shrink, and fail if
// that frees too little.

// heapCheckBytes is how much memory a statement takes between two checks.
const heapCheckBytes = 1 << 20

// allocatedAtCollection is heapState.allocated at the last call of collect.
var allocatedAtCollection atomic.Uint64

// overLimitNow is true while the heap guard finds the process beyond Go's memory limit. The runtime stops slowing
// allocations down once the collector takes half of the CPU time, and hundreds of statements can outrun the collector
// without any of them taking heapCheckBytes. Small allocations are therefore checked too while overLimitNow is true.
var overLimitNow atomic.Bool

// heapState holds sizes in bytes. Goroutine stacks count as objects.
type heapState struct {
	limit     uint64 // Go's memory limit
	mapped    uint64 // all that counts toward the limit
	free      uint64 // the part of mapped that could be returned to the kernel
	objects   uint64 // including garbage
	live      uint64 // at the last collection
	allocated uint64 // since the process started
	cycles    uint64 // the number of collections since the process started
}

func readHeapState() heapState {
	samples := [...]metrics.Sample{
		{Name: "/gc/gomemlimit:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/heap/free:bytes"}, {Name: "/gc/cycles/total:gc-cycles"},
	}
	metrics.Read(samples[:])
	value := func(i int) uint64 { return samples[i].Value.Uint64() }
	stacks := value(3)
	return heapState{
		limit: value(0), mapped: value(1) - value(2), objects: value(4) + stacks, live: value(5) + stacks,
		allocated: value(6), free: value(7), cycles: value(8),
	}
}

// overhead returns the bytes of h.mapped that are lost to fragmentation or hold the Go runtime's metadata.
func (h heapState) overhead() uint64 { return h.mapped - min(h.mapped, h.free+h.objects) }

// full is the size of the live objects from which the collector has too little room to work in. The runtime also
// subtracts the overhead from its heap goal.
func (h heapState) full() uint64 { return (h.limit - min(h.overhead(), h.limit/4)) / 8 * 7 }

// hasRoom reports whether n more bytes fit once the garbage has been collected.
func (h heapState) hasRoom(n uint64) bool { return h.live <= h.full() && h.live+n <= h.limit }

// overshoots reports whether mapping n more bytes would exceed the limit by more than the runtime's usual
// margin. The runtime normally returns free pages to make room for a large object, but stops doing so while
// the collector takes half of the CPU time, which is just when memory is short.
func (h heapState) overshoots(n uint64) bool { return h.mapped+n > h.limit+h.limit/32 }

// collectionIsDue reports whether enough has been allocated since the last forced collection, including n more
// bytes, to justify another.
func (h heapState) collectionIsDue(n uint64) bool {
	return h.allocated+n > allocatedAtCollection.Load()+h.full()/32
}

// collect forces a garbage collection, which concurrent callers share, and returns the state after it.
func collect() heapState {
	before := readHeapState()
	runtime.GC()
	allocatedAtCollection.Store(before.allocated)
	return readHeapState()
}

func heapFullError() error {
	return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the process is close to its memory limit").
		WithHint("Retry when the load is lower, or give the process more memory.")
}

// A statement is small until its reservations and charges add up to 1/smallStatementShare of the pool.
const smallStatementShare = 16

// skipsHeapCheck reports whether a may allocate in a full heap. Holding little is not enough for a statement, because a long
// one can fill the heap with memory that it has released from its account but still refers to. The total says nothing
// about sessions and scopes, which live for days.
func (p *Pool) skipsHeapCheck(a *Account) bool {
	return p.isLight(a) && (a.isSession() || a.scoped || a.taken.Load() <= p.size/smallStatementShare)
}

// checkHeap is called before a allocates n bytes. A light user's small statement never waits. Work without a user never fails,
// unless it has a scope.
func (p *Pool) checkHeap(a *Account, n uint64) error {
	heap, mayFail := readHeapState(), a.user != "" || a.scoped
	if heap.objects+n <= heap.full() && !heap.overshoots(n) || p.skipsHeapCheck(a) {
		return nil
	}
	p.unallocated.Add(int64(n))
	defer p.unallocated.Add(-int64(n))
	// Space the collections out, but never reject a statement because of an old one.
	if heap.collectionIsDue(n) || mayFail && !heap.hasRoom(n) {
		heap = p.caches.makeRoom(a.done, collect(), n)
	}
	if mayFail && !heap.hasRoom(0) {
		heap = p.reclaimHeap(a, heap)
	}
	if mayFail && !heap.hasRoom(n) {
		p.heapRefused.Store(true)
		return heapFullError()
	}
	releaseFreePages(n)
	return nil
}

// A full heap costs a user statements or sessions for the sake of others only if the user holds more than
// 1/heavyUserShare of the pool.
const heavyUserShare = 8

// reclaimHeap does for a full heap what reclaim does for an exhausted pool, and returns the state afterwards. It
// evicts the accounts of another user who is heavy and holds the most. Those accounts may be idle or have all that they
// need, and would then never meet the full heap themselves.
func (p *Pool) reclaimHeap(a *Account, heap heapState) heapState {
	ctx, cancel := context.WithTimeout(a.ctx, p.reclaimTimeout)
	defer cancel()
	for !heap.hasRoom(0) {
		// One collection serves many small accounts.
		var freed int64
		for need := int64(heap.live-heap.full()) + heapCheckBytes; freed < need && ctx.Err() == nil; {
			victim := p.victim(a)
			if victim == nil || victim.user == "" || victim.user == a.user || victim.overdue() || victim.owner.groupUsed() <= p.size/heavyUserShare {
				break
			}
			freed += victim.evictAndWait(ctx, heapFullError())
		}
		if freed <= 0 {
			break
		}
		heap = collect()
	}
	return heap
}

// releasing lets one caller of releaseFreePages do the work for those that wait.
var releasing sync.Mutex

// releaseFreePages returns all free pages to the kernel if mapping n more bytes would overshoot. That takes
// a collection, so it does nothing for a few pages.
func releaseFreePages(n uint64) {
	releasing.Lock()
	defer releasing.Unlock()
	if heap := readHeapState(); heap.overshoots(n) && heap.free > heap.limit/32 {
		debug.FreeOSMemory()
	}
}
