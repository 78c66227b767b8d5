package exec

import (
	"hash/maphash"
	"sync"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/segment"
)

// resultCacheOff is the value of the result_cache setting that disables the result cache.
const resultCacheOff = "off"

// maxTopN is the largest LIMIT of a cacheable top-N leaf.
const maxTopN = 10_000

// cachedRun is a leaf execution that uses the result cache, singleflight deduplication, or both.
type cachedRun struct {
	e    *Engine
	ctx  *fn.Context
	leaf *plan.Leaf
	opt  Options
	// codes is the caller's Options.Codes, which is nil in opt. A cached result must have strings, because other
	// queries could not decode its codes.
	codes []*plan.CodeRequest
	// partLeaf is the plan that forms the cache key of partial results, normally the same as leaf.
	// If windowed is set, partLeaf omits the predicates that hold for every row of the sealed
	// segments, so that the key stays the same while a time window slides. The field full then
	// holds the hash of the original plan.
	partLeaf *plan.Leaf
	windowed bool
	// uncached bypasses the result cache. shared lets identical concurrent leaves share one
	// execution.
	uncached, shared bool
	full             uint64
	// key is the cache key, which encodes partLeaf and the settings that affect its result.
	// pushdownKey encodes Options.Pushdown. Both are valid only during the run.
	key, pushdownKey []byte
	hash             uint64 // hash of the cache key; identifies the leaf's runHistory
	sealed           []segment.Segment
	segs             segmentSet // identities of the sealed segments, in the same order
	tail             []segment.Segment
}

var keyBuffers = sync.Pool{New: func() any { return new([]byte) }}

// cachedRun prepares a run, or returns nil if the result can be neither cached nor shared.
func (e *Engine) cachedRun(ctx *fn.Context, leaf *plan.Leaf, segs []segment.Segment, opt Options, buf *[]byte) *cachedRun {
	uncached := e.results == nil || opt.Settings["result_cache"] == resultCacheOff
	shared := e.flights.shares(leaf, segs, &opt)
	if uncached && !shared || !cacheable(leaf, opt.Pushdown) {
		return nil
	}
	r := &cachedRun{e: e, ctx: ctx, leaf: leaf, partLeaf: leaf, opt: opt, codes: opt.Codes, uncached: uncached}
	r.opt.Codes, r.opt.ReuseBatches = nil, false // the cache retains the batches
	r.split(segs)
	r.shared = shared && len(r.tail) == 0
	// Mutable segments must be scanned on every run, and only an aggregation can merge such a scan
	// with a cached result.
	if len(r.sealed) == 0 || !leaf.Aggregate && len(r.tail) > 0 || uncached && !r.shared || !r.encode(buf) {
		return nil
	}
	return r
}

// withCodes returns the options for an execution whose result is not kept.
func (r *cachedRun) withCodes() Options {
	opt := r.opt
	opt.Codes = r.codes
	return opt
}

// split separates immutable segments (sealed) from mutable ones (tail).
func (r *cachedRun) split(segs []segment.Segment) {
	for _, s := range segs {
		id := (*segment.Identity)(nil)
		if x, ok := s.(segment.Identified); ok && !s.Metadata().Consuming {
			id = x.Identity()
		}
		if id == nil {
			r.tail = append(r.tail, s)
			continue
		}
		r.sealed = append(r.sealed, s)
		r.segs.add(r.e.seed, id)
	}
}

// encode builds the cache keys in buf and reports success.
func (r *cachedRun) encode(buf *[]byte) bool {
	key := r.ctx.AppendKey((*buf)[:0])
	for _, name := range [...]string{"star_tree", "vector_index", "vector_ef_search"} {
		key = append(append(key, r.opt.Settings[name]...), 0)
	}
	key, err := fragcodec.AppendLeaf(key, r.partLeaf)
	if err != nil {
		return false
	}
	n := len(key)
	if r.opt.Pushdown != nil {
		if key, err = fragcodec.AppendPushdown(key, r.opt.Pushdown); err != nil {
			return false
		}
	}
	*buf = key
	r.key, r.pushdownKey = key[:n:n], key[n:]
	r.hash = maphash.Bytes(r.e.seed, r.key)
	return true
}

// cacheable reports whether l is an aggregation or a small top-N whose result depends only on its
// segments.
func cacheable(l *plan.Leaf, pushdown *plan.GroupPushdown) bool {
	if l.Table == nil || len(l.Joins) > 0 || !l.Aggregate && (len(l.OrderBy) == 0 || l.Limit < 0 || l.Limit > maxTopN) {
		return false
	}
	ok := scan.Cacheable(l.Filter)
	for _, e := range l.Output {
		ok = ok && scan.Cacheable(e)
	}
	for _, e := range l.GroupBy {
		ok = ok && scan.Cacheable(e)
	}
	for i := range l.OrderBy {
		ok = ok && scan.Cacheable(l.OrderBy[i].Expr)
	}
	for i := range l.Aggs {
		ok = ok && cacheableCall(&l.Aggs[i])
	}
	if pushdown == nil || !ok {
		return ok
	}
	for i := range pushdown.OrderBy {
		ok = ok && scan.Cacheable(pushdown.OrderBy[i].Expr)
	}
	return ok && scan.Cacheable(pushdown.Having)
}

func cacheableCall(c *plan.AggCall) bool {
	ok := scan.Cacheable(c.Filter)
	for _, e := range c.Args {
		ok = ok && scan.Cacheable(e)
	}
	for i := range c.OrderBy {
		ok = ok && scan.Cacheable(c.OrderBy[i].Expr)
	}
	return ok
}
