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
	// Fetching is for the responses of Kafka brokers, apart from one ordinary batch for each partition. It comes out
	// of the headroom.
	Fetching int64
	// StreamRows is for the rows of the stream batches that are being decoded and appended. It is a pool of its own
	// because their readers may already hold leases of Decoding for the records.
	StreamRows int64
	// StreamBuffers is for the buffers that the decoders of streams keep between batches.
	StreamBuffers int64
	// Feeding is for the decoded stream records of all tables that wait for their commits.
	Feeding int64
	// Uploading is for the written rows that wait for their upload, once in a broker and once in a server.
	Uploading int64
	// Inline limits one role's copy of the written rows that are embedded in the cluster state.
	Inline int64
}

// Divide derives a Budget from total bytes. The remainder is headroom for the garbage collector and
// untracked memory.
func Divide(total int64) Budget {
	total = total >> 20 << 20 // whole megabytes are easier to read
	part := func(n int64) int64 { return total / n >> 20 << 20 }
	b := Budget{
		Total: total, Queries: part(2), Query: part(4), Consuming: part(8), Caches: part(8),
		Fetching: part(16), Feeding: part(32), Uploading: min(part(64), 64<<20), Inline: min(part(256), 64<<20),
		StreamRows: part(64), StreamBuffers: part(128),
	}
	// Rows on their way into a table share an eighth.
	b.Decoding = part(8) - b.StreamRows - b.StreamBuffers - b.Feeding - 2*b.Uploading
	return b
}

// StateBudget holds the limits on the parts of the cluster state that users can make grow, in bytes. Nodes cannot evict
// the state, so too much of it would end them again after each restart. Users divide the first three limits by FairShare.
type StateBudget struct {
	// Definitions limits the tables and objects of all owners other than administrators.
	Definitions int64
	// History limits the definitions and tokens in the commit log, which nothing ever frees.
	History int64
	// Records limits one role's copy of the records of segments, write blocks and archived commits, for all users other
	// than administrators, together with the delete bitmaps of all tables.
	Records int64
	// Commits limits the commits that have not been archived.
	Commits int64
	// RecentKeys limits the hashes of written keys that controllers keep for conflict checks.
	RecentKeys int64
	// Audit limits the audit log entries that have not been archived.
	Audit int64
}

// State returns the limits that a controller with this budget applies. standalone is true if the same process also runs
// a broker and a server, which have their own copies of the records, and need the rest of the memory.
func (b Budget) State(standalone bool) StateBudget {
	if standalone {
		return StateBudget{
			Definitions: b.Total / 12, History: b.Total / 16, Records: b.Total / 12,
			Commits: b.Total / 64, RecentKeys: b.Total / 32, Audit: b.Total / 64,
		}
	}
	return StateBudget{
		Definitions: b.Total / 8, History: b.Total / 8, Records: b.Total / 3,
		Commits: b.Total / 16, RecentKeys: b.Total / 16, Audit: b.Total / 16,
	}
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
