package exec

import (
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// run executes the leaf using cached results where possible. A leaf's first run is never cached, so
// one-off queries cause no copying or evictions.
func (r *cachedRun) run(emit func(*column.Batch) error) (stats.Leaf, error) {
	if err := r.ctx.Canceled(); err != nil {
		return stats.Leaf{}, err
	}
	if !r.uncached && len(r.tail) == 0 {
		if e := r.e.results.lookup(r); e != nil {
			return r.replay(e, emit)
		}
	}
	if r.shared {
		return r.runShared(emit)
	}
	return r.compute(emit)
}

// compute executes a leaf that has no cached full result.
func (r *cachedRun) compute(emit func(*column.Batch) error) (stats.Leaf, error) {
	if r.uncached {
		st, _, err := r.e.runLeaf(r.ctx, r.leaf, r.sealed, nil, r.withCodes(), emit)
		return st, err
	}
	if !r.e.results.hasHistory(r) {
		if w := r.window(); w != nil {
			return w.runWindow(emit)
		}
	}
	st, _, err := r.runParts(emit)
	return st, err
}

// runParts executes the leaf, using or building partial results if profitable.
func (r *cachedRun) runParts(emit func(*column.Batch) error) (stats.Leaf, leafCost, error) {
	cache := r.e.results
	seen, again := cache.lastRun(r.hash)
	cover := cache.cover(r)
	if !r.canAfford(cover.bytes()) { // a statement with a higher limit has built them
		return r.runUncached(emit)
	}
	if r.leaf.Aggregate && !cover.exact() && r.shouldBuildPartial(&seen, again, &cover) {
		return r.runBuilding(&cover, shouldCachePerSegment(cache, &seen, &cover), emit)
	}
	if cover.exact() || again && len(r.tail) == 0 && !r.windowed {
		return r.finish(&cover, emit)
	}
	return r.runUncached(emit)
}

// canAfford reports whether the statement has the memory to use partial results of n bytes. They cannot be flushed like
// the groups of a scan, so the cache could otherwise make a query fail that has succeeded on its first run.
func (r *cachedRun) canAfford(n int64) bool {
	const copies = 4 // the batches, their concatenation, the dictionaries of its keys, and the merged groups
	return n == 0 || !r.ctx.Memory.UnderPressure(copies*n)
}

var errCannotAfford = errors.New("the partial result takes too much of the statement's memory")

// shouldBuildPartial reports whether to build and cache one partial result for all sealed segments.
// That is worthwhile if cached partial results already cover some of them, or if the leaf recurs
// and a cached full result cannot serve it.
func (r *cachedRun) shouldBuildPartial(seen *runHistory, again bool, c *coverage) bool {
	switch {
	case seen.backoff > 0:
		return false
	case len(c.parts) > 0:
		return true
	}
	cost := time.Duration(seen.rows) * costPartGroup
	if r.windowed {
		cost *= windowChurn
	}
	cheap := float64(cost) <= float64(seen.took)*r.sealedShare() || r.e.results.minTime < 0
	return again && cheap && (c.known || len(r.tail) > 0)
}

// sealedShare returns the fraction of rows in sealed segments.
func (r *cachedRun) sealedShare() float64 {
	rows := func(segs []segment.Segment) (n float64) {
		for _, s := range segs {
			n += float64(s.NumDocs())
		}
		return n
	}
	sealed := rows(r.sealed)
	return sealed / max(sealed+rows(r.tail), 1)
}

// shouldCachePerSegment reports whether to cache a separate partial result for each segment. That
// is worthwhile if segments are being replaced and each is slow to scan.
func shouldCachePerSegment(cache *resultCache, seen *runHistory, c *coverage) bool {
	cheap := time.Duration(seen.rows)*costPartGroup <= seen.perSegment() || cache.minTime < 0
	return c.churned && cheap && seen.perSegment() >= cache.minTime
}

// runBuilding executes the leaf and caches a partial result of all sealed segments, so that the
// next run scans only the mutable segments.
func (r *cachedRun) runBuilding(c *coverage, each bool, emit func(*column.Batch) error) (stats.Leaf, leafCost, error) {
	b := partialBuilder{run: r, each: each}
	e, err := b.build(c.parts, c.rest)
	if errors.Is(err, errCannotAfford) {
		r.e.results.rejectPartial(r.hash, &cacheEntry{})
		return r.runUncached(emit)
	}
	if err != nil {
		return b.stats, leafCost{}, err
	}
	st, cost, err := r.finish(&coverage{parts: []*cacheEntry{e}}, emit)
	addBuilt(&st, &b.stats)
	if cache := r.e.results; err == nil && cache.minTime > 0 && cost.merging > e.scan/2 {
		cache.rejectPartial(r.hash, e)
	}
	return st, cost, err
}

// perSegment returns the mean time per segment.
func (h *runHistory) perSegment() time.Duration { return h.took / time.Duration(max(h.segs, 1)) }

// replay emits a copy of a full result.
func (r *cachedRun) replay(e *cacheEntry, emit func(*column.Batch) error) (stats.Leaf, error) {
	st := stats.Leaf{}
	addBase(&st, &e.base)
	if r.opt.Trace {
		st.Segments = slices.Clone(e.base.Segments)
	}
	return st, emitCopies(e.batches, emit)
}

// runUncached executes the leaf without the cache and records its cost.
func (r *cachedRun) runUncached(emit func(*column.Batch) error) (stats.Leaf, leafCost, error) {
	rows, start := 0, time.Now()
	var inEmit time.Duration
	st, cost, err := r.e.runLeaf(r.ctx, r.leaf, r.segments(r.sealed), nil, r.withCodes(), func(b *column.Batch) error {
		rows += b.N
		at := time.Now()
		defer func() { inEmit += time.Since(at) }()
		return emit(b)
	})
	if err == nil {
		r.e.results.recordRun(runHistory{leaf: r.hash, took: time.Since(start) - inEmit, rows: max(rows, cost.groups), segs: len(r.sealed) + len(r.tail)})
	}
	return st, cost, err
}

// segments returns the given sealed segments followed by the run's mutable segments.
func (r *cachedRun) segments(sealed []segment.Segment) []segment.Segment {
	return append(slices.Clip(sealed), r.tail...)
}

// finish merges the partial results with a scan of the uncovered segments, and caches the full
// result if all segments are immutable.
func (r *cachedRun) finish(c *coverage, emit func(*column.Batch) error) (stats.Leaf, leafCost, error) {
	cache := r.e.results
	keep := len(r.tail) == 0 && !r.windowed
	kept := capture{limit: cache.maxEntry()}
	st, cost, err := r.e.runLeaf(r.ctx, r.leaf, r.segments(c.rest), c.parts, r.opt, func(b *column.Batch) error {
		if keep {
			kept.take(b)
		}
		return emit(b)
	})
	if err == nil && keep && !kept.failed {
		e := &cacheEntry{segs: r.segs, pushdownKey: string(r.pushdownKey), batches: kept.batches}
		setBase(&e.base, &st, r.sealed)
		cache.put(r.key, e)
	}
	return st, cost, err
}

// setBase records in b the statistics to report on a cache hit: the segment counts of o, and a
// "cached" trace entry for each of segs.
func setBase(b *stats.Leaf, o *stats.Leaf, segs []segment.Segment) {
	b.SegmentsProcessed, b.SegmentsMatched, b.SegmentsPruned = o.SegmentsProcessed, o.SegmentsMatched, o.SegmentsPruned
	b.SegmentsQueried, b.TotalDocs = o.SegmentsQueried, o.TotalDocs
	for _, s := range segs {
		b.Segments = append(b.Segments, stats.Segment{Name: s.Metadata().Name, Docs: int64(s.NumDocs()), Method: "cached"})
	}
}

// addBuilt adds to l the statistics o of building partial results. The segments scanned for that
// purpose are reported as scanned rather than as cache hits.
func addBuilt(l *stats.Leaf, o *stats.Leaf) {
	l.Work += o.Work
	l.DocsScanned += o.DocsScanned
	l.EntriesScannedInFilter += o.EntriesScannedInFilter
	l.EntriesScannedPostFilter += o.EntriesScannedPostFilter
	l.PeakBytes = max(l.PeakBytes, o.PeakBytes)
	l.SegmentsCached -= o.SegmentsQueried
	if len(o.Segments) == 0 {
		return
	}
	read := map[string]bool{}
	for i := range o.Segments {
		read[o.Segments[i].Name] = true
	}
	l.Segments = slices.DeleteFunc(l.Segments, func(x stats.Segment) bool { return x.Method == "cached" && read[x.Name] })
	l.Segments = append(l.Segments, o.Segments...)
}

// partialBuilder builds one partial result for all sealed segments of a run.
type partialBuilder struct {
	run   *cachedRun
	each  bool       // also cache a separate partial result for each scanned segment
	stats stats.Leaf // statistics of the scanned segments
	bytes int64      // of all batches so far
}

// build scans the uncached segments in rest and merges them with the cached partial results in
// parts into one new partial result.
func (b *partialBuilder) build(parts []*cacheEntry, rest []segment.Segment) (*cacheEntry, error) {
	if b.each && len(rest) > 1 {
		for _, s := range rest {
			e, err := b.part(nil, []segment.Segment{s})
			if err != nil {
				return nil, err
			}
			parts = append(parts, e)
		}
		rest = nil
	}
	return b.part(parts, rest)
}

// part scans segs, merges in the cached partial results in parts, and tries to cache the combined
// partial result.
func (b *partialBuilder) part(parts []*cacheEntry, segs []segment.Segment) (*cacheEntry, error) {
	r, cache := b.run, b.run.e.results
	opt := r.opt
	opt.Pushdown = nil
	var batches []*column.Batch
	st, cost, err := r.e.runLeaf(r.ctx, r.partLeaf, segs, parts, opt, func(x *column.Batch) error {
		if b.bytes += column.MemoryBytes(x.Cols); !r.canAfford(b.bytes) {
			return errCannotAfford
		}
		batches = append(batches, x)
		return nil
	})
	if err != nil {
		b.read(&st, parts)
		return nil, err
	}
	e := &cacheEntry{part: newPartialResult(r.partLeaf, r.sealed[0].Metadata().TableID, batches), scan: cost.reading}
	setBase(&e.base, &st, segs)
	for _, p := range parts {
		e.scan += p.scan
		e.base.Segments = append(e.base.Segments, p.base.Segments...)
		for _, id := range p.segs.ids {
			e.segs.add(cache.seed, id)
		}
	}
	for _, s := range segs {
		e.segs.add(cache.seed, s.(segment.Identified).Identity())
	}
	if !cache.put(r.key, e) {
		cache.rejectPartial(r.hash, e)
	}
	b.read(&st, parts)
	return e, nil
}

// read accumulates the statistics of scanned segments, excluding cached ones.
func (b *partialBuilder) read(st *stats.Leaf, parts []*cacheEntry) {
	cached := map[string]bool{}
	for _, p := range parts {
		st.SegmentsQueried -= p.base.SegmentsQueried
		for i := range p.base.Segments {
			cached[p.base.Segments[i].Name] = true
		}
	}
	l := &b.stats
	l.Work += st.Work
	l.DocsScanned += st.DocsScanned
	l.EntriesScannedInFilter += st.EntriesScannedInFilter
	l.EntriesScannedPostFilter += st.EntriesScannedPostFilter
	l.SegmentsQueried += st.SegmentsQueried
	l.PeakBytes = max(l.PeakBytes, st.PeakBytes)
	for i := range st.Segments {
		if !cached[st.Segments[i].Name] {
			l.Segments = append(l.Segments, st.Segments[i])
		}
	}
}
