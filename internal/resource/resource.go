// Package resource shares out the memory and the processor time of a process:
// how much the machine or its container has, what queries, consuming segments
// and caches may take of it, how many statements run at once, and whose turn it
// is. It knows numbers and waiting; it knows nothing of plans, segments or
// clients.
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
	// Total is what the process may use.
	Total int64
	// Queries is what all statements together may hold.
	Queries int64
	// Query is what one statement may hold unless memory_limit says otherwise.
	Query int64
	// Consuming is what segments may hold that are not sealed yet.
	Consuming int64
	// Caches is what results and other things that can be made again may take.
	Caches int64
	// Decoding is what the readers of files and streams may hold while they decode (DecodePool).
	Decoding int64
}

// Divide shares out total bytes. What is left over belongs to Go's collector,
// which needs room beside what is in use, and to everything that is not counted.
func Divide(total int64) Budget {
	total = total >> 20 << 20 // whole megabytes are easier to read
	part := func(n int64) int64 { return total / n >> 20 << 20 }
	return Budget{Total: total, Queries: part(2), Query: part(4), Consuming: part(8), Caches: part(8), Decoding: part(8)}
}

// yieldStep is by how much the memory beside the heap changes before the collector is told.
const yieldStep = 64 << 20

// yielded is what Yield has done.
var yielded struct {
	sync.Mutex
	from int64 // the limit of Go's collector before, 0 until the first change
	took int64 // of it
}

// Yield lowers the limit of Go's collector by what the process holds beside the heap (vfs.Beside), so that both
// together stay below it. Half of the limit stays with the heap. It costs next to nothing while little changes.
func Yield() { yield(vfs.Beside()) }

func yield(n int64) {
	yielded.Lock()
	defer yielded.Unlock()
	if d := n - yielded.took; d < yieldStep && d > -yieldStep {
		return
	}
	if yielded.from == 0 {
		Process()
		yielded.from = debug.SetMemoryLimit(-1)
	}
	yielded.took = n
	debug.SetMemoryLimit(max(yielded.from-n, yielded.from/2))
}

// Process returns the budget of this process, which follows from the machine, its
// cgroups, and GOMEMLIMIT where that is set.
var Process = sync.OnceValue(func() Budget {
	total := MachineBytes()
	if set := debug.SetMemoryLimit(-1); set < math.MaxInt64 {
		return Divide(min(total, set))
	}
	// A tenth is left to what Go's collector does not see: mapped files that the
	// kernel counts, stacks of system threads.
	debug.SetMemoryLimit(total - total/10)
	return Divide(total)
})

// Bytes is a number of bytes that prints itself in a unit that people read.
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
