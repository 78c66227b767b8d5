package node

import (
	"os"
	"runtime/debug"
	"sync"
)

// ballastBytes is the size of the GC ballast. The collector runs when the heap has doubled, so a
// live heap of 10 MB would be collected after every 10 MB of allocation, which costs small queries
// a quarter of their CPU time. The ballast counts as live, but is never touched and so uses no
// physical memory.
const ballastBytes = 64 << 20

// controllerGCPercent is the GOGC of a dedicated controller. Its heap is large and cheap to scan,
// and it produces little garbage. With the default, a million segments would need twice their
// memory.
const controllerGCPercent = 15

// tuneControllerGC applies controllerGCPercent unless GOGC is set.
func tuneControllerGC() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(controllerGCPercent)
	}
}

// ballast allocates the GC ballast once. Call it early: reused heap pages would have to be zeroed,
// and become resident.
var ballast = sync.OnceValue(func() []byte { return make([]byte, ballastBytes) })
