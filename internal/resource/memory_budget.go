// Package resource manages the memory, CPU and spill space of a process. It provides memory budgets
// and accounting (Budget, Pool, Account), admission control (AdmissionQueue, Rule), quotas (Quota),
// CPU scheduling (CPUScheduler) and spill files (Spill). It does not depend on plans or segments.
//
// Lock order: collecting, an Account's list of charges, its Pool. No other mutexes are nested.
// QuotaLimiter calls its Now and Brokers functions with its mutex held.
package resource

import (
	"math"
	"runtime/debug"
	"sync"
)

// Budget is the memory of a process and its parts, in bytes.
type Budget struct {
	// Total is Go's memory limit, within which all parts must fit.
	Total int64
	// Queries is the limit for all statements together.
	Queries int64
	// Query is the default limit for one statement, which memory_limit overrides.
	Query int64
	// Consuming is the limit for unsealed segments.
	Consuming int64
	// Caches is the unit from which the caches derive their full capacities. See Pool.AddCache.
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

// Process returns the memory budget of this process, derived from physical memory, cgroup limits
// and GOMEMLIMIT.
var Process = sync.OnceValue(func() Budget {
	total := MachineBytes()
	if set := debug.SetMemoryLimit(-1); set < math.MaxInt64 {
		return Divide(min(total, set))
	}
	limit := GoLimit(total)
	debug.SetMemoryLimit(limit)
	return Divide(limit)
})

// GoLimit returns Go's memory limit for a machine or container of total bytes. The rest is for the kernel and mapped
// files, and for what statements allocate beyond that soft limit during a collection. This excess has reached
// 150 MiB of 1 GiB, so a small process needs more than a tenth.
func GoLimit(total int64) int64 { return total - max(total/10, min(total/5, 256<<20)) }
