package resource

import (
	"runtime"
	"runtime/metrics"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// The heap can be fuller than the pool suggests. It holds a statement's memory until the next garbage collection
// has finished, and reservations are only estimates. Go's memory limit is soft, so a container would then kill
// the process. Near that limit, statements therefore wait for a collection, and fail if it frees too little.

// heapCheckBytes is how much memory a statement takes between two checks.
const heapCheckBytes = 1 << 20

// allocatedAtCollection is heapState.allocated at the last collection by checkHeap.
var allocatedAtCollection atomic.Uint64

// heapState holds sizes in bytes.
type heapState struct {
	full      uint64 // seven eighths of Go's memory limit
	objects   uint64 // including garbage
	live      uint64 // at the last collection
	allocated uint64 // since the process started
}

func readHeapState() heapState {
	samples := [...]metrics.Sample{
		{Name: "/gc/gomemlimit:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(samples[:])
	return heapState{samples[0].Value.Uint64() / 8 * 7, samples[1].Value.Uint64(), samples[2].Value.Uint64(), samples[3].Value.Uint64()}
}

// checkHeap is called before a allocates n bytes. A light user never waits, and work without a user never fails.
func (p *Pool) checkHeap(a *Account, n int64) error {
	heap, mayFail := readHeapState(), a.user != ""
	if heap.objects+uint64(n) <= heap.full || mayFail && p.isLight(a.user) {
		return nil
	}
	// Space the collections out, but never reject a statement because of an old one.
	if heap.allocated+uint64(n) > allocatedAtCollection.Load()+heap.full/32 || mayFail && heap.live > heap.full {
		runtime.GC() // concurrent callers share one collection
		allocatedAtCollection.Store(heap.allocated)
		heap = readHeapState()
	}
	if mayFail && heap.live > heap.full {
		return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the process is close to its memory limit").
			WithHint("Retry when the load is lower, or give the process more memory.")
	}
	return nil
}
