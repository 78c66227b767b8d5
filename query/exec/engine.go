// Package exec runs leaves of plans over segments: it filters, groups,
// aggregates and sorts rows where they lie and hands out batches of rows or of
// partial groups. It knows the interfaces of the segment root, expressions and
// aggregations; it knows nothing of SQL, of files, or of where segments are.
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
	// Workers bounds the goroutines that work beside the callers of RunLeaf,
	// for all queries together; zero means one less than the cores, negative
	// none.
	Workers int
	// Turns shares the cores between long leaves and with others; nil makes one for
	// this engine.
	Turns *resource.Turns
	// CacheBytes bounds the memory for what is kept between leaves: results over
	// segments that never change, numbers of the values of dictionaries, and
	// which of them pass conditions. Zero means cache.DefaultBytes, negative none.
	CacheBytes int64
	// NoResults has every leaf read its segments.
	NoResults bool
	// ResultCacheTime is how long a leaf takes whose results are worth keeping;
	// zero means 50 µs, negative that all are, whatever keeping them costs.
	ResultCacheTime time.Duration
}

// Options are the limits and wishes of one leaf.
type Options struct {
	// MemoryLimit bounds the bytes that the leaf holds for groups, heaps and
	// buffers; beyond it fails with 53200. Zero means no limit.
	MemoryLimit int64
	// Trace asks for stats.Leaf.Segments.
	Trace bool
	// Settings are the session settings that change execution: float_sum, star_tree,
	// result_cache, shared_work.
	// Unknown names are ignored here; the session refuses them.
	Settings map[string]string
	// Wanted, when not nil, tells that the segments are all that an aggregating
	// leaf reads: its groups are finished, and what is wanted of them is
	// emitted.
	Wanted *plan.GroupPushdown
}

// Engine runs leaves. It is safe for concurrent use; all leaves share one
// bound of worker goroutines. It needs no closing: it has no goroutine while
// no leaf runs.
type Engine struct {
	helpers *pool.Helpers
	turns   *resource.Turns
	// forceTrees makes leaves use star-trees that cost more than the rows.
	forceTrees bool
	// forceMerges makes leaves number all values of bytes by merging
	// dictionaries, and gives the groups of a single key an array.
	forceMerges bool
	// divideAt is the number of groups from which on workers divide them.
	divideAt int
	buffers  pool.BufferPool
	room     *cache.Cache // of the following
	domains  *domain.Cache
	results  *resultCache       // nil: none
	matches  *filter.MatchCache // nil: none
	flights  flights
	seed     maphash.Seed // of the keys of leaves
}

// New returns an engine.
func New(cfg Config) *Engine {
	n := cfg.Workers
	if n == 0 {
		n = resource.Cores() - 1
	}
	e := &Engine{helpers: pool.NewHelpers(n), turns: cfg.Turns, room: cache.New(cfg.CacheBytes), seed: maphash.MakeSeed(), divideAt: group.DivideAt}
	e.flights.init()
	if e.turns == nil {
		e.turns = resource.NewTurns(resource.Cores())
	}
	e.domains = domain.New(e.room)
	if cfg.CacheBytes < 0 {
		return e
	}
	e.matches = filter.NewMatchCache(e.room)
	if !cfg.NoResults {
		e.results = newResultCache(e.room, cfg.ResultCacheTime, e.seed)
	}
	return e
}

// CacheStats returns the figures of what is kept between leaves, by kind.
func (e *Engine) CacheStats() []cache.Stats { return e.room.Stats() }

// RunLeaf runs leaf over segments, which the caller retains until RunLeaf
// returns. emit gets the batches one at a time, never concurrently; a batch
// and its vectors are the receiver's to keep. An error of emit ends the leaf
// and is returned.
//
// With Leaf.Aggregate the batches together hold every group once: the group
// columns, then the state columns of each aggregation; without group columns
// exactly one row is emitted, also when there are no segments. Without
// Options.Wanted they hold the results in place of the states, of the wanted
// groups at least. Without
// Aggregate they hold the rows of Leaf.Output: for a leaf with OrderBy and
// Limit >= 0 the first Limit rows in that order; otherwise in no order, at
// most Limit. OrderBy without a limit asks for nothing.
//
// The context of ctx is checked for every block: a cancelled leaf fails with
// 57014, one past its deadline too.
func (e *Engine) RunLeaf(ctx *fn.Context, leaf *plan.Leaf, segs []segment.Segment, opt Options, emit func(*column.Batch) error) (stats.Leaf, error) {
	if leaf.Sample != nil {
		segs = sampled(leaf.Sample, segs)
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
