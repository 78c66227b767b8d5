package resource

import (
	"runtime/debug"
	"sync"

	"github.com/alluviumdb/alluvium/internal/vfs"
)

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
