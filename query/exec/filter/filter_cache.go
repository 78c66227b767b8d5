package filter

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
)

// This file caches the matching rows of predicates on many dictionary IDs, such as join filters and
// LIKE. Such a predicate must scan the whole column or merge many posting lists, even if few rows
// match. The same ID sets recur across queries, so their document bitmaps are cached for immutable
// segments. A bitmap is built once the cumulative cost of evaluating the predicate has reached the
// cost of building it.

// docsKey is the cache key for the rows of a segment whose dictionary ID is in a given set. It
// contains only a hash of the set, so lookups also compare the sets.
type docsKey struct {
	segment *segment.Identity
	column  uint32
	nulls   bool
	joined  bool // true if hash is computed from a join's key values instead of dictionary IDs
	hash    uint64
}

// cachedDocs is a cached bitmap of the rows whose dictionary ID is in a given set. It is read-only.
type cachedDocs struct {
	ids      column.Bitmap
	joinKeys *scan.IntSet // the join key values that the rows match; set instead of ids
	docs     column.Bitmap
	share    float64 // fraction of the segment's rows that match
	item     *cache.Item
}

const (
	// minCachedIDs is the minimum number of dictionary IDs that a predicate must match for its
	// matching rows to be cached.
	minCachedIDs = 64
	// maxSpent limits the number of uncached ID sets whose cumulative evaluation cost is tracked.
	maxSpent = 4096
)

// docsKey returns the cache key of ids. ok is false if ids is not cacheable.
func (flt *Filter) docsKey(ids *IDs) (key docsKey, ok bool) {
	seg, sealed := flt.Source.(segment.Identified)
	if flt.matches == nil || !sealed || ids.set.bits == nil || ids.set.n < minCachedIDs || flt.Stored != nil || flt.Cols[ids.Col].Source.Ranges() != nil {
		return key, false
	}
	id := seg.Identity()
	if id == nil {
		// The segment hides rows with a mask that is specific to this query, so other queries
		// cannot reuse the result.
		return key, false
	}
	if ids.joinKeys != nil {
		return joinedKey(id, flt.Cols[ids.Col].Meta.ID, ids.joinKeys), true
	}
	h := uint64(ids.set.size)
	for _, w := range ids.set.bits {
		h = kernel.HashWord(h ^ w)
	}
	return docsKey{segment: id, column: flt.Cols[ids.Col].Meta.ID, nulls: ids.Nulls, hash: h}, true
}

// findCachedDocs looks up the bitmap of the rows that match ids in the MatchCache, and returns nil
// on a miss. If ids is cacheable, it saves the cache key in ids.key.
func (flt *Filter) findCachedDocs(ids *IDs) *cachedDocs {
	key, ok := flt.docsKey(ids)
	if !ok {
		return nil
	}
	ids.key = &key
	if ids.joinKeys != nil {
		// ids is a runtime join filter, for which JoinDocs has already checked the cache.
		return nil
	}
	return flt.matches.docs(key, ids.set.bits)
}

func joinedKey(id *segment.Identity, column uint32, set *scan.IntSet) docsKey {
	return docsKey{segment: id, column: column, joined: true, hash: set.Hash()}
}

// JoinDocs returns the cached, read-only bitmap and selectivity of the documents whose value in col
// is in set, or nil. A hit spares a repeated join from reading the dictionary and the IDs.
func (c *MatchCache) JoinDocs(scanSeg *scan.Segment, col int, set *scan.IntSet) (column.Bitmap, float64) {
	seg, sealed := scanSeg.Source.(segment.Identified)
	if c == nil || !sealed || seg.Identity() == nil {
		return nil, 0
	}
	e := c.docsEntry(joinedKey(seg.Identity(), scanSeg.Cols[col].Meta.ID, set))
	if e == nil || !e.joinKeys.Equal(set) {
		c.shared.Miss(cache.Matches)
		return nil, 0
	}
	c.shared.Hit(e.item)
	return e.docs, e.share
}

// docsEntry returns the entry for key. Callers compare the sets outside the lock because they may
// be large.
func (c *MatchCache) docsEntry(key docsKey) *cachedDocs {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byDocs[key]
}

func (c *MatchCache) docs(key docsKey, ids column.Bitmap) *cachedDocs {
	e := c.docsEntry(key)
	if e == nil || !slices.Equal(e.ids, ids) {
		c.shared.Miss(cache.Matches)
		return nil
	}
	c.shared.Hit(e.item)
	return e
}

// spend adds cost to the total spent on evaluating the predicate identified by key, and reports
// whether its matching rows are now worth caching. They are if the predicate has been seen before
// and the total is at least the parameter all, which is the cost of building the bitmap for the
// whole segment.
func (c *MatchCache) spend(key docsKey, cost, all float64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.spent) >= maxSpent {
		clear(c.spent)
	}
	before, seen := c.spent[key]
	c.spent[key] = before + cost
	return seen && before+cost >= all
}

func (c *MatchCache) putDocs(key docsKey, e *cachedDocs) {
	size := matchOverhead + 8*int64(len(e.ids)+len(e.docs))
	if e.joinKeys != nil {
		size += 8 * int64(len(e.joinKeys.Bits))
	}
	if size > c.shared.Capacity()/matchShare {
		return
	}
	e.item = cache.NewItem(cache.Matches, func() { c.dropDocs(key, e) })
	c.mu.Lock()
	delete(c.spent, key)
	if old := c.byDocs[key]; old != nil {
		c.shared.Remove(old.item)
	}
	c.byDocs[key] = e
	c.mu.Unlock()
	c.shared.Put(e.item, size)
}

func (c *MatchCache) dropDocs(key docsKey, e *cachedDocs) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byDocs[key] == e {
		delete(c.byDocs, key)
	}
}

// predCached is a runtime join filter whose matching documents were found in the cache.
type predCached struct {
	col   int
	docs  column.Bitmap
	share float64
}

// maybeCacheDocs builds and caches the bitmap of the rows that match ids, if ids has been evaluated
// often enough to justify that. Otherwise it returns nil. cost is the cost of evaluating ids for
// this query.
func (b *filterBuilder) maybeCacheDocs(ids *IDs, cost float64) (*cachedDocs, error) {
	flt, docs := b.flt, int(b.flt.Docs)
	if ids.key == nil || !flt.matches.spend(*ids.key, cost, min(b.indexCost(ids), float64(docs)*costScanID)) {
		return nil, nil
	}
	e := &cachedDocs{joinKeys: ids.joinKeys, docs: column.NewBitmap(docs)}
	if ids.joinKeys == nil {
		e.ids = slices.Clone(ids.set.bits)
	}
	c := flt.Cols[ids.Col]
	if b.indexCost(ids) < float64(docs)*costScanID {
		if err := b.unionPostings(c, &ids.set, e.docs); err != nil {
			return nil, err
		}
	} else {
		set := ids.set.segmentSet()
		for i := range scan.BlockCount(flt.Docs) {
			at := scan.BlockOf(i, flt.Docs)
			c.Source.MatchIDs(at.From, at.N, set, e.docs[at.From>>6:][:column.Words(at.N)])
		}
	}
	if nulls := c.NullBits(&flt.Task.Buf, flt.Docs); nulls != nil && ids.Nulls {
		kernel.Or(e.docs, nulls)
	} else if nulls != nil {
		kernel.AndNot(e.docs, nulls)
	}
	e.share = float64(e.docs.Count()) / max(float64(docs), 1)
	flt.matches.putDocs(*ids.key, e)
	return e, nil
}
