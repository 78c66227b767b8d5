// Package resource manages the memory, CPU and spill space of a process. It provides memory budgets
// and accounting (Budget, Pool, Account), admission control (AdmissionQueue, Rule), quotas (Quota),
// CPU scheduling (CPUScheduler) and spill files (Spill). It does not depend on plans or segments.
//
// Lock order: the mutexes of this package are never nested. QuotaLimiter calls its Now and Brokers
// functions with its mutex held.
package resource

import (
	"fmt"
	"math"
	"runtime/debug"
	"sync"

	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Budget is the memory of a process and its parts, in bytes.
type Budget struct {
	// Total is the memory limit of the process.
	Total int64
	// Queries is the limit for all statements together.
	Queries int64
	// Query is the default limit for one statement, which memory_limit overrides.
	Query int64
	// Consuming is the limit for unsealed segments.
	Consuming int64
	// Caches is the budget of result caches and other recomputable data.
	Caches int64
	// Decoding is what the readers of files and streams may hold while they decode (DecodePool).
	Decoding int64
}

// Divide derives a Budget from total bytes. The remainder is headroom for the garbage collector and
// untracked memory.
func Divide(total int64) Budget {
	total = total >> 20 << 20 // whole megabytes are easier to read
	part := func(n int64) int64 { return total / n >> 20 << 20 }
	return Budget{Total: total, Queries: part(2), Query: part(4), Consuming: part(8), Caches: part(8), Decoding: part(8)}
}

// offHeapStep is the change in off-heap memory that triggers an update of the GC limit.
const offHeapStep = 64 << 20

// gcLimit is the state of AdjustGCLimit.
var gcLimit struct {
	sync.Mutex
	from int64 // Go's memory limit before any adjustment; 0 until the first one
	took int64 // off-heap memory in bytes when the limit was last adjusted
}

// AdjustGCLimit lowers Go's memory limit by the process's off-heap memory, by at most half, so that
// their sum stays within the original limit. It is cheap if little has changed.
func AdjustGCLimit() { adjustGCLimit(vfs.OffHeapBytes()) }

func adjustGCLimit(n int64) {
	gcLimit.Lock()
	defer gcLimit.Unlock()
	if d := n - gcLimit.took; d < offHeapStep && d > -offHeapStep {
		return
	}
	if gcLimit.from == 0 {
		Process()
		gcLimit.from = debug.SetMemoryLimit(-1)
	}
	gcLimit.took = n
	debug.SetMemoryLimit(max(gcLimit.from-n, gcLimit.from/2))
}

// Process returns the memory budget of this process, derived from physical memory, cgroup limits
// and GOMEMLIMIT.
var Process = sync.OnceValue(func() Budget {
	total := MachineBytes()
	if set := debug.SetMemoryLimit(-1); set < math.MaxInt64 {
		return Divide(min(total, set))
	}
	// Leave a tenth for memory that the Go runtime does not track, such as mapped files and the
	// stacks of system threads.
	debug.SetMemoryLimit(total - total/10)
	return Divide(total)
})

// Bytes is a size that prints in human-readable units.
type Bytes int64

func (n Bytes) String() string {
	for _, u := range []struct {
		size Bytes
		name string
	}{{1 << 30, "GB"}, {1 << 20, "MB"}, {1 << 10, "kB"}} {
		switch {
		case n >= u.size && n%u.size == 0:
			return fmt.Sprintf("%d %s", n/u.size, u.name)
		case n >= 10*u.size:
			return fmt.Sprintf("%d %s", (n+u.size/2)/u.size, u.name)
		case n >= u.size:
			return fmt.Sprintf("%.1f %s", float64(n)/float64(u.size), u.name)
		}
	}
	return fmt.Sprintf("%d bytes", int64(n))
}
