package filter

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/segment"
)

// matchKey is the cache key of a predicate on the values of one dictionary.
type matchKey struct {
	dict *segment.Identity
	typ  schema.Type // SQL type that the query reads the dictionary's values as
	// cond encodes the predicate in canonical form, together with the session settings that affect
	// its result, such as the dialect and time zone.
	cond string
}

// matches is the result of a predicate for the first set.size values of a dictionary. It is
// read-only.
type matches struct {
	set   idSet
	nulls bool // whether NULL satisfies the predicate
}

// MatchCache caches which dictionary values match a predicate, because evaluating LIKE '%x%' on a
// large dictionary takes longer than scanning the IDs. IDs are stable, so the entry of a growing
// dictionary is extended incrementally. It also caches document bitmaps (filter_cache.go). A nil
// MatchCache caches nothing. It is safe for concurrent use.
type MatchCache struct {
	shared *cache.Cache
	mu     sync.Mutex
	byKey  map[matchKey]*matchEntry
	// byDocs holds the cached bitmaps of matching rows. spent tracks the cumulative evaluation cost
	// of each predicate that is not cached yet, to decide when caching pays off.
	byDocs map[docsKey]*cachedDocs
	spent  map[docsKey]float64
}

type matchEntry struct {
	m    matches
	item *cache.Item
}

// matchOverhead is the approximate fixed size of an entry in bytes.
const matchOverhead = 256

func (m *matches) bytes(key *matchKey) int64 {
	return matchOverhead + int64(len(key.cond)) + 8*int64(len(m.set.bits))
}

// One entry may use at most 1/matchShare of the cache.
const matchShare = 32

// NewMatchCache returns a MatchCache that charges its entries to the shared cache.
func NewMatchCache(shared *cache.Cache) *MatchCache {
	return &MatchCache{shared: shared, byKey: map[matchKey]*matchEntry{}, byDocs: map[docsKey]*cachedDocs{}, spent: map[docsKey]float64{}}
}

func (c *MatchCache) get(key matchKey) (matches, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byKey[key]
	if e == nil {
		c.shared.Miss(cache.Matches)
		return matches{}, false
	}
	c.shared.Hit(e.item)
	return e.m, true
}

// put caches m unless it is too large or the existing entry covers at least as many values.
func (c *MatchCache) put(key matchKey, m matches) {
	size := m.bytes(&key)
	if size > c.shared.Capacity()/matchShare {
		return
	}
	if e := c.replace(key, m); e != nil {
		c.shared.Put(e.item, size)
	}
}

// replace stores m under key and returns the new entry. If the existing entry was computed over at
// least as many dictionary values as m, replace keeps it and returns nil.
func (c *MatchCache) replace(key matchKey, m matches) *matchEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.byKey[key]; old != nil {
		if old.m.set.size >= m.set.size {
			return nil
		}
		c.shared.Remove(old.item)
	}
	e := &matchEntry{m: m}
	e.item = cache.NewItem(cache.Matches, func() { c.drop(key, e) })
	c.byKey[key] = e
	return e
}

func (c *MatchCache) drop(key matchKey, e *matchEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey[key] == e {
		delete(c.byKey, key)
	}
}

// minCachedMatches is the smallest dictionary whose matches are cached.
const minCachedMatches = 1024

// matchKey returns the cache key of predicate e on column c. ok is false if e is not cacheable.
func (flt *Filter) matchKey(ctx *fn.Context, c *scan.Column, e plan.Expr) (key matchKey, ok bool) {
	if flt.matches == nil || c.Dict == nil || c.Values.N < minCachedMatches || !scan.Cacheable(e) {
		return key, false
	}
	if key.dict = c.Dict.Identity(); key.dict == nil {
		return key, false
	}
	cond := ctx.AppendKey(nil)
	cond, err := fragcodec.AppendExpr(cond, e)
	key.typ, key.cond = c.Type, string(cond)
	return key, err == nil
}

// first returns the part of m that covers the first n dictionary values.
func (m *matches) first(n int) matches {
	if int(m.set.size) == n {
		return *m
	}
	if m.set.bits == nil {
		if m.set.n == 0 {
			return matches{rangeSet(uint32(n), 0, 0), m.nulls}
		}
		return matches{rangeSet(uint32(n), m.set.lo, min(m.set.hi+1, uint32(n))), m.nulls}
	}
	b := column.NewBitmap(n)
	copy(b, m.set.bits)
	if n&63 != 0 {
		b[len(b)-1] &= 1<<(n&63) - 1
	}
	return matches{bitSet(uint32(n), b), m.nulls}
}

// grown returns the set as a bitmap of n >= s.size bits.
func (s *idSet) grown(n int) column.Bitmap {
	b := column.NewBitmap(n)
	copy(b, s.bitmap())
	return b
}
