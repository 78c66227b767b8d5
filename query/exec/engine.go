// Package exec executes the leaves of a query plan on segments. A leaf is a table scan together
// with the operators pushed down into it. It filters, joins, aggregates and sorts rows and emits
// batches of rows or partial aggregates. The package uses only the interfaces of package segment
// and is independent of SQL syntax, file formats and segment placement.
//
// Parallelism is morsel-driven (Leis et al., "Morsel-Driven Parallelism", SIGMOD 2014): workers
// repeatedly take a morsel, which is a range of rows of one segment.
//
// Lock order: resultCache.mu before the mutex of cache.Cache.
package exec

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/group"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// Config configures an Engine.
type Config struct {
	// Workers limits the helper goroutines of all queries, not counting the callers of RunLeaf.
	// Zero means the number of cores minus one; negative means none.
	Workers int
	// Scheduler shares the cores among long-running queries. If nil, the engine creates its own.
	Scheduler *resource.CPUScheduler
	// CacheBytes is the shared budget for cached results, global dictionaries and predicate
	// matches. Zero means cache.DefaultBytes; negative disables caching.
	CacheBytes int64
	// Memory, if not nil, shrinks that budget while the process is short of memory.
	Memory *resource.Pool
	// NoResults disables the result cache.
	NoResults bool
	// ResultCacheTime is how long a RunLeaf call must take for its result to be cached. Zero means
	// 50 µs; negative caches regardless of cost.
	ResultCacheTime time.Duration
}

// Options configures one call of Engine.RunLeaf.
type Options struct {
	// MemoryLimit limits the bytes used for GROUP BY state, top-N heaps and buffers. If it is
	// exceeded, RunLeaf fails with SQLSTATE 53200 (out of memory). Zero means no limit.
	MemoryLimit int64
	// Trace enables per-segment statistics in stats.Leaf.Segments.
	Trace bool
	// Settings holds session settings such as star_tree, result_cache and shared_work.
	// Unknown names are ignored.
	Settings map[string]string
	// Pushdown, if not nil, declares that the segments are the entire input of the aggregation. The
	// leaf then finalizes its groups and applies the pushed-down HAVING and top-N.
	Pushdown *plan.GroupPushdown
	// Codes, if not nil, allows RunLeaf to return string columns as int32 dictionary codes instead
	// of decoding them.
	Codes []*plan.CodeRequest
	// ReuseBatches declares that emit does not retain a batch, so that a scan can fill it again while it is in
	// the CPU cache.
	ReuseBatches bool
}

// Engine executes plan leaves (plan.Leaf), the parts of query plans that a server runs on its
// segments. It is safe for concurrent use, and all queries share one limit on helper goroutines. An
// idle Engine has no goroutines and need not be closed.
type Engine struct {
	helpers   *pool.Helpers
	scheduler *resource.CPUScheduler
	planning  resource.KeyedSlots // by user; see planningTurn
	// forceTrees uses star-trees even if a scan is cheaper. For tests.
	forceTrees bool
	// forceMerges is for tests. It overrides the cost heuristics of GROUP BY, so that string keys
	// are always encoded by merging the segment dictionaries, and single-key groups are always
	// stored in an array.
	forceMerges bool
	// partitionThreshold is the group count at which workers switch to radix partitioning.
	partitionThreshold int
	buffers            pool.BufferPool
	cache              *cache.Cache // memory budget and eviction order shared by the three caches below
	domains            *domain.Cache
	results            *resultCache       // caches the results of RunLeaf; nil if disabled
	matches            *filter.MatchCache // caches the values and rows that match predicates; nil if disabled
	flights            flightGroup
	seed               maphash.Seed // for hashing cache keys
}

// New returns an engine.
func New(cfg Config) *Engine {
	n := cfg.Workers
	if n == 0 {
		n = resource.Cores() - 1
	}
	e := &Engine{
		helpers:            pool.NewHelpers(n),
		scheduler:          cfg.Scheduler,
		planning:           resource.KeyedSlots{PerKey: planningSlots()},
		cache:              cache.New(cfg.CacheBytes),
		seed:               maphash.MakeSeed(),
		partitionThreshold: group.PartitionThreshold,
	}
	e.flights.init()
	if e.scheduler == nil {
		e.scheduler = resource.NewCPUScheduler(resource.Cores())
	}
	cfg.Memory.AddCache(e.cache.Capacity(), e.cache.SetCapacity)
	e.domains = domain.New(e.cache)
	if cfg.CacheBytes < 0 {
		return e
	}
	e.matches = filter.NewMatchCache(e.cache)
	if !cfg.NoResults {
		e.results = newResultCache(e.cache, cfg.ResultCacheTime, e.seed)
	}
	return e
}

// CacheStats returns statistics for each kind of cache entry.
func (e *Engine) CacheStats() []cache.Stats { return e.cache.Stats() }

// RunTasks calls task for 0 to n-1 in parallel. Callers use it to prepare the input of RunLeaf. The
// tasks share the helper goroutines and the CPU scheduler with all queries, but are not preempted.
// work estimates their total time, and determines the number of goroutines. No new task starts
// after the first error or after ctx ends.
func (e *Engine) RunTasks(ctx *fn.Context, n int, work time.Duration, task func(i int) error) error {
	if n == 1 {
		return task(0)
	}
	usage := &resource.CPUUsage{Scheduler: e.scheduler, Done: ctx.Done(), User: ctx.Memory.User()}
	usage.Pacer.Start(ctx.NowMicros)
	return e.helpers.Parallel(n, e.helpers.Workers(float64(work)), func(_, i int) error {
		w := resource.Worker{Usage: usage}
		w.Begin()
		defer w.Leave()
		defer w.End()
		if err := ctx.Canceled(); err != nil {
			return err
		}
		return task(i)
	})
}

// RunLeaf executes leaf on segs, which the caller must retain until it returns. emit is never
// called concurrently and takes ownership of each batch. An error from emit aborts the leaf and is
// returned.
//
// With Leaf.Aggregate, batches hold the group keys followed by the state columns of each aggregate.
// A group may appear more than once if the leaf flushes its groups early or reads remote
// segments in waves. With Options.Pushdown, batches hold final values instead of states, for at least
// the requested groups. Without group keys, a row is emitted even if segs is empty.
//
// Otherwise batches hold Leaf.Output. With OrderBy and Limit >= 0 they are the top Limit rows in
// order, except that a large Limit can yield an unordered superset, which the caller must sort.
// In all other cases they are unordered, up to Limit rows. OrderBy without a limit is
// ignored.
//
// ctx is checked once per block. Cancellation and timeouts fail with SQLSTATE 57014.
func (e *Engine) RunLeaf(ctx *fn.Context, leaf *plan.Leaf, segs []segment.Segment, opt Options, emit func(*column.Batch) error) (stats.Leaf, error) {
	if leaf.Sample != nil {
		segs = sampleSegments(leaf.Sample, segs)
	}
	if ctx.Dialect == fn.Pinot {
		leaf = leaf.WithoutNulls(func(c *plan.LeafCol) bool {
			return !slices.ContainsFunc(segs, func(s segment.Segment) bool {
				m := s.Metadata().Column(c.ID)
				return m == nil || m.Nulls > 0
			})
		})
	}
	buf := keyBuffers.Get().(*[]byte)
	defer keyBuffers.Put(buf)
	if r := e.cachedRun(ctx, leaf, segs, opt, buf); r != nil {
		var st stats.Leaf
		err := pool.Guard(func() (err error) {
			st, err = r.run(emit)
			return err
		})
		return st, err
	}
	st, _, err := e.runLeaf(ctx, leaf, segs, nil, opt, emit)
	return st, err
}
