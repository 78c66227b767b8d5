package exec

import (
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// The result cache stores leaf results for immutable segments, in two forms. A full result holds
// the emitted batches and serves the same leaf on exactly the same segments. A partial result holds
// aggregation states and serves any superset of its segments: only the others, such as a consuming
// segment, are scanned, and the states are merged.

const (
	// One entry may use at most 1/resultShare of the cache.
	resultShare = 128
	// maxResultRows bounds the rows of an entry.
	maxResultRows = 100_000
	// defaultResultTime is the default for Config.ResultCacheTime.
	defaultResultTime = 50 * time.Microsecond
	// maxLeafResults and maxLeafPartials limit the entries per leaf. Single-segment partial results
	// are exempt.
	maxLeafResults, maxLeafPartials = 8, 4
	// costPartGroup is the estimated cost per group of building and merging a partial result.
	costPartGroup = 150 * time.Nanosecond
	// windowChurn multiplies the estimated cost of a cached partial result for a sliding time
	// window. Such a result is rebuilt synchronously whenever a segment enters or leaves the
	// window.
	windowChurn = 8
	// backoffRuns is the number of executions for which a leaf does not cache partial results,
	// after one proved too large or too slow to merge.
	backoffRuns = 64
)

// resultCache is safe for concurrent use. Cached entries are immutable.
type resultCache struct {
	cache   *cache.Cache
	minTime time.Duration
	seed    maphash.Seed

	mu     sync.Mutex
	leaves map[string]*cachedLeaf
	// history is a set-associative table of recent runs, with the most recent run first in each set.
	// If a set had only one slot, two recurring leaves that share it would evict each other's history,
	// and neither would ever be admitted.
	history [1024][4]runHistory
}

// cachedLeaf holds the cache entries of one leaf.
type cachedLeaf struct {
	key     string
	entries []*cacheEntry // oldest first
}

// cacheEntry is a cached result for a set of segments. It holds either mergeable aggregation states
// (part, a partial result) or the emitted batches (a full result).
type cacheEntry struct {
	item *cache.Item // the entry's handle in the shared cache; nil until it is inserted
	leaf *cachedLeaf
	segs segmentSet
	// pushdownKey encodes the pushed-down HAVING and top-N (Options.Pushdown) with which batches
	// were computed. It applies only to a full result.
	pushdownKey string
	batches     []*column.Batch
	part        *partialResult
	scan        time.Duration // scan time that the partial result saves
	base        stats.Leaf    // segment counts for the statistics of a query that hits this entry
}

// runHistory records the last uncached run of a leaf, for cache admission.
type runHistory struct {
	leaf uint64 // hash of the leaf's cache key
	took time.Duration
	rows int // number of groups, or of emitted rows
	segs int
	// backoff is the number of runs left in which no partial result is built, because the last one
	// was too large or too slow to merge.
	backoff int
}

// leafCost holds the measurements used for cache admission.
type leafCost struct {
	groups int // number of groups before HAVING and top-N
	// reading is the time spent on segments, merging the time spent on partial results.
	reading, merging time.Duration
}

// coverage divides the segments of an execution into those that cached partial results cover and
// those that must be scanned.
type coverage struct {
	parts []*cacheEntry     // partial results with disjoint sets of segments
	rest  []segment.Segment // segments that no partial result covers
	// churned is set if a cached multi-segment partial result is unusable because the query no
	// longer reads one of its segments. known is set if the cache has any entry for this leaf plan.
	churned, known bool
}

// exact reports whether one partial result covers all sealed segments.
func (c *coverage) exact() bool { return len(c.parts) == 1 && len(c.rest) == 0 }

// bytes returns the size of the partial results.
func (c *coverage) bytes() (n int64) {
	for _, e := range c.parts {
		n += e.part.bytes()
	}
	return n
}

// segmentSet is a set of segment identities. sum is an order-independent hash of the set.
type segmentSet struct {
	ids []*segment.Identity
	sum uint64
}

func newResultCache(shared *cache.Cache, minTime time.Duration, seed maphash.Seed) *resultCache {
	if minTime == 0 {
		minTime = defaultResultTime
	}
	return &resultCache{cache: shared, minTime: minTime, seed: seed, leaves: map[string]*cachedLeaf{}}
}

// maxEntry bounds the bytes of an entry.
func (c *resultCache) maxEntry() int64 { return c.cache.Capacity() / resultShare }

func (s *segmentSet) add(seed maphash.Seed, id *segment.Identity) {
	s.ids = append(s.ids, id)
	s.sum += maphash.Comparable(seed, id)
}

// same reports whether two sets are equal.
func (s *segmentSet) same(o *segmentSet) bool {
	if s.sum != o.sum || len(s.ids) != len(o.ids) {
		return false
	}
	return slices.Equal(s.ids, o.ids) || o.within(s.index())
}

func (s *segmentSet) index() map[*segment.Identity]bool {
	m := make(map[*segment.Identity]bool, len(s.ids))
	for _, id := range s.ids {
		m[id] = true
	}
	return m
}

func (s *segmentSet) within(m map[*segment.Identity]bool) bool {
	for _, id := range s.ids {
		if !m[id] {
			return false
		}
	}
	return true
}

// lookup returns the full result for r, or nil.
func (c *resultCache) lookup(r *cachedRun) *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.leaves[string(r.key)]
	if l == nil {
		c.cache.Miss(cache.Results)
		return nil
	}
	for _, e := range l.entries {
		if e.part == nil && e.pushdownKey == string(r.pushdownKey) && e.segs.same(&r.segs) {
			c.cache.Hit(e.item)
			return e
		}
	}
	c.cache.Miss(cache.Results)
	return nil
}

// cover greedily selects disjoint partial results for the segments of r.
func (c *resultCache) cover(r *cachedRun) coverage {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.leaves[string(r.key)]
	if l == nil || !r.leaf.Aggregate {
		c.cache.Miss(cache.PartialResults)
		return coverage{rest: r.sealed, known: l != nil}
	}
	out := coverage{known: true}
	open := r.segs.index()
	all := r.segs.index()
	for _, e := range l.byCoverage() {
		switch {
		case !e.segs.within(all):
			out.churned = out.churned || len(e.segs.ids) > 1
		case e.segs.within(open):
			c.cache.Hit(e.item)
			out.parts = append(out.parts, e)
			for _, id := range e.segs.ids {
				delete(open, id)
			}
		}
	}
	if len(out.parts) == 0 {
		c.cache.Miss(cache.PartialResults)
	}
	for i, s := range r.sealed {
		if open[r.segs.ids[i]] {
			out.rest = append(out.rest, s)
		}
	}
	return out
}

// byCoverage returns the partial results by descending segment count.
func (l *cachedLeaf) byCoverage() []*cacheEntry {
	var out []*cacheEntry
	for _, e := range l.entries {
		if e.part != nil {
			out = append(out, e)
		}
	}
	slices.SortStableFunc(out, func(a, b *cacheEntry) int { return len(b.segs.ids) - len(a.segs.ids) })
	return out
}

// put caches e under key. It returns false if e is too large.
func (c *resultCache) put(key []byte, e *cacheEntry) bool {
	size := e.bytes() + int64(len(key))
	if size > c.maxEntry() {
		return false
	}
	c.add(key, e)
	c.cache.Put(e.item, size)
	return true
}

// add indexes e and removes the entries that it supersedes.
func (c *resultCache) add(key []byte, e *cacheEntry) {
	kind := cache.Results
	if e.part != nil {
		kind = cache.PartialResults
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.leaves[string(key)]
	if l == nil {
		l = &cachedLeaf{key: string(key)}
		c.leaves[l.key] = l
	}
	e.leaf, e.item = l, cache.NewItem(kind, func() { c.onEvict(e) })
	for _, old := range l.replaced(e) {
		c.remove(old)
	}
	// Register the leaf again, because remove deletes a leaf together with its last entry.
	c.leaves[l.key] = l
	l.entries = append(l.entries, e)
}

// onEvict removes an entry that the shared cache evicted.
func (c *resultCache) onEvict(e *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(e)
}

// entryOverhead and segmentOverhead estimate the bookkeeping bytes per entry and per segment.
const entryOverhead, segmentOverhead = 512, 160

func (e *cacheEntry) bytes() int64 {
	n := int64(entryOverhead + len(e.pushdownKey) + len(e.segs.ids)*segmentOverhead)
	for _, b := range e.batches {
		n += column.MemoryBytes(b.Cols)
	}
	if e.part != nil {
		n += e.part.bytes()
	}
	return n
}

// replaced returns the entries that e supersedes, plus the oldest entries above the per-leaf limit.
func (l *cachedLeaf) replaced(e *cacheEntry) []*cacheEntry {
	var out, others []*cacheEntry
	all := e.segs.index()
	most := maxLeafResults
	if e.part != nil {
		most = maxLeafPartials
	}
	for _, o := range l.entries {
		if (o.part == nil) != (e.part == nil) {
			continue
		}
		needless := o.pushdownKey == e.pushdownKey && o.segs.same(&e.segs)
		single := o.part != nil && len(o.segs.ids) == 1
		switch {
		case needless, o.part != nil && !single && o.segs.within(all):
			out = append(out, o)
		case !single:
			others = append(others, o)
		}
	}
	if n := len(others) + 1 - most; n > 0 {
		out = append(out, others[:n]...)
	}
	return out
}

// remove drops an entry; the caller holds mu.
func (c *resultCache) remove(e *cacheEntry) {
	c.cache.Remove(e.item)
	l := e.leaf
	if i := slices.Index(l.entries, e); i >= 0 {
		l.entries = slices.Delete(l.entries, i, i+1)
	}
	if len(l.entries) == 0 && c.leaves[l.key] == l {
		delete(c.leaves, l.key)
	}
}

// hasHistory reports whether the leaf already has cache entries, or whether its previous run makes it
// eligible for caching.
func (c *resultCache) hasHistory(r *cachedRun) bool {
	if _, again := c.lastRun(r.hash); again {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leaves[string(r.key)] != nil
}

// recordRun records the cost of an uncached run.
func (c *resultCache) recordRun(h runHistory) {
	c.mu.Lock()
	defer c.mu.Unlock()
	set, i := c.findRun(h.leaf)
	if i >= 0 {
		h.backoff = max(set[i].backoff-1, 0)
	} else {
		i = len(set) - 1
	}
	copy(set[1:], set[:i])
	set[0] = h
}

// findRun returns the set of c.history that the leaf maps to, and the leaf's index in it or -1. The
// caller must hold c.mu.
func (c *resultCache) findRun(leaf uint64) ([]runHistory, int) {
	set := c.history[leaf%uint64(len(c.history))][:]
	return set, slices.IndexFunc(set, func(h runHistory) bool { return h.leaf == leaf })
}

// rejectPartial removes e and suspends partial results for the leaf for backoffRuns runs.
func (c *resultCache) rejectPartial(leaf uint64, e *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.leaf != nil {
		c.remove(e)
	}
	if set, i := c.findRun(leaf); i >= 0 {
		set[i].backoff = backoffRuns
	}
}

// lastRun returns the leaf's history and whether it qualifies for admission: it ran before, took at
// least minTime, and had a small result.
func (c *resultCache) lastRun(leaf uint64) (runHistory, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	set, i := c.findRun(leaf)
	if i < 0 {
		return runHistory{}, false
	}
	h := set[i]
	return h, h.took >= c.minTime && h.rows <= maxResultRows
}
