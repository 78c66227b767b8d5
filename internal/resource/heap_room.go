package resource

import (
	"runtime"
	"runtime/metrics"
	"sync/atomic"
)

// The pool hands out a statement's memory again as soon as the statement has ended, but the heap holds that memory
// until the next garbage collection has finished. Go's memory limit is soft: large allocations can outrun the
// collector, and a container then kills the process. Statements therefore wait for a collection near that limit.

// heapCheckBytes is how much memory a statement takes between two checks. A small statement never waits.
const heapCheckBytes = 1 << 20

// allocatedAtCollection is the number of bytes that the process had ever allocated when makeHeapRoom last collected.
var allocatedAtCollection atomic.Uint64

// makeHeapRoom waits for a garbage collection if n more bytes would bring the heap close to Go's memory limit.
func makeHeapRoom(n int64) {
	samples := [...]metrics.Sample{{Name: "/gc/gomemlimit:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(samples[:])
	limit, heap, allocated := samples[0].Value.Uint64(), samples[1].Value.Uint64(), samples[2].Value.Uint64()
	// The second condition spaces the collections out if the heap is mostly live.
	if heap+uint64(n) > limit/8*7 && allocated+uint64(n) > allocatedAtCollection.Load()+limit/32 {
		runtime.GC() // concurrent callers share one collection
		allocatedAtCollection.Store(allocated)
	}
}
