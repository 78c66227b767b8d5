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

// resultCacheOff is the value of the setting result_cache that switches the
// cache off for a leaf.
const resultCacheOff = "off"

// maxTopN bounds the limit of a top-n leaf whose answer may be kept.
const maxTopN = 10_000

// cachedRun is a leaf whose question is known by its canonical form, on its way
// through the result cache and through those that are computed just now.
type cachedRun struct {
	e    *Engine
	ctx  *fn.Context
	leaf *plan.Leaf
	opt  Options
	// partLeaf is the leaf of which parts are kept: leaf, or with windowed one
	// without conditions that all rows of sealed meet. full is then the hash of
	// the leaf itself.
	partLeaf *plan.Leaf
	windowed bool
	// uncached tells that the cache must not be used, shared that the leaf may be
	// computed together with others that ask the same.
	uncached, shared bool
	full             uint64
	// key is the canonical form of what decides partLeaf's groups or rows over
	// a segment, wanted that of what is asked of finished groups. Both are valid
	// during the run only.
	key, wanted []byte
	hash        uint64 // of key
	sealed      []segment.Segment
	segs        segmentSet // of sealed, in its order
	tail        []segment.Segment
}

var keyBuffers = sync.Pool{New: func() any { return new([]byte) }}

// cachedRun prepares a run through the cache, or together with others; nil when
// the leaf is none whose results can be kept or shared.
func (e *Engine) cachedRun(ctx *fn.Context, leaf *plan.Leaf, segs []segment.Segment, opt Options, buf *[]byte) *cachedRun {
	uncached := e.results == nil || opt.Settings["result_cache"] == resultCacheOff
	shared := e.flights.shares(leaf, segs, &opt)
	if uncached && !shared || !keepable(leaf, opt.Wanted) {
		return nil
	}
	r := &cachedRun{e: e, ctx: ctx, leaf: leaf, partLeaf: leaf, opt: opt, uncached: uncached}
	r.split(segs)
	r.shared = shared && len(r.tail) == 0
	// Only groups can be merged with those of segments that may change.
	if len(r.sealed) == 0 || !leaf.Aggregate && len(r.tail) > 0 || uncached && !r.shared || !r.encode(buf) {
		return nil
	}
	return r
}

// split tells segments that never change from others.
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

// encode makes the keys in buf.
func (r *cachedRun) encode(buf *[]byte) bool {
	key := r.ctx.AppendKey((*buf)[:0])
	for _, name := range [...]string{"float_sum", "vector_index", "vector_ef_search"} {
		key = append(append(key, r.opt.Settings[name]...), 0)
	}
	key, err := fragcodec.AppendLeaf(key, r.partLeaf)
	if err != nil {
		return false
	}
	n := len(key)
	if r.opt.Wanted != nil {
		if key, err = fragcodec.AppendPushdown(key, r.opt.Wanted); err != nil {
			return false
		}
	}
	*buf = key
	r.key, r.wanted = key[:n:n], key[n:]
	r.hash = maphash.Bytes(r.e.seed, r.key)
	return true
}

// keepable reports whether what a leaf gives depends on its segments alone, and
// is small by its nature.
func keepable(l *plan.Leaf, want *plan.GroupPushdown) bool {
	if l.Table == nil || len(l.Joins) > 0 || !l.Aggregate && (len(l.OrderBy) == 0 || l.Limit < 0 || l.Limit > maxTopN) {
		return false
	}
	ok := scan.Steady(l.Filter)
	for _, e := range l.Output {
		ok = ok && scan.Steady(e)
	}
	for _, e := range l.GroupBy {
		ok = ok && scan.Steady(e)
	}
	for i := range l.OrderBy {
		ok = ok && scan.Steady(l.OrderBy[i].Expr)
	}
	for i := range l.Aggs {
		ok = ok && steadyCall(&l.Aggs[i])
	}
	if want == nil || !ok {
		return ok
	}
	for i := range want.OrderBy {
		ok = ok && scan.Steady(want.OrderBy[i].Expr)
	}
	return ok && scan.Steady(want.Having)
}

func steadyCall(c *plan.AggCall) bool {
	ok := scan.Steady(c.Filter)
	for _, e := range c.Args {
		ok = ok && scan.Steady(e)
	}
	for i := range c.OrderBy {
		ok = ok && scan.Steady(c.OrderBy[i].Expr)
	}
	return ok
}
