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

// matchKey names a condition over the values of one dictionary.
type matchKey struct {
	dict *segment.Identity
	typ  schema.Type // as which the values are seen
	// cond is the dialect, the session's zone and the canonical condition.
	cond string
}

// matches is what a condition decided for the values of a dictionary, as many
// as set.size. It is read-only.
type matches struct {
	set   idSet
	nulls bool // NULL passes
}

// MatchCache keeps, between queries, which values of dictionaries pass a
// condition: to evaluate one such as LIKE '%x%' for hundreds of thousands of
// values takes longer than the scan of their ids. A dictionary that has grown
// is decided from where it was, because its ids stay true. A nil cache keeps
// nothing. It is safe for concurrent use.
type MatchCache struct {
	room  *cache.Cache
	mu    sync.Mutex
	byKey map[matchKey]*matchEntry
	// byDocs has the documents of sets of ids, spent what it cost to find those that
	// are not kept.
	byDocs map[docsKey]*keptDocs
	spent  map[docsKey]float64
}

type matchEntry struct {
	m    matches
	item *cache.Item
}

// matchOverhead is about what an entry takes beside its texts and bits.
const matchOverhead = 256

func (m *matches) bytes(key *matchKey) int64 {
	return matchOverhead + int64(len(key.cond)) + 8*int64(len(m.set.bits))
}

// matchShare is the part of the room that one entry may take.
const matchShare = 32

// NewMatchCache returns a cache that shares room with others.
func NewMatchCache(room *cache.Cache) *MatchCache {
	return &MatchCache{room: room, byKey: map[matchKey]*matchEntry{}, byDocs: map[docsKey]*keptDocs{}, spent: map[docsKey]float64{}}
}

func (c *MatchCache) get(key matchKey) (matches, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byKey[key]
	if e == nil {
		c.room.Miss(cache.Matches)
		return matches{}, false
	}
	c.room.Hit(e.item)
	return e.m, true
}

// put keeps m, unless more values are decided already or it is too large.
func (c *MatchCache) put(key matchKey, m matches) {
	size := m.bytes(&key)
	if size > c.room.Room()/matchShare {
		return
	}
	if e := c.replace(key, m); e != nil {
		c.room.Put(e.item, size)
	}
}

// replace returns the entry of m, nil when more values are decided already.
func (c *MatchCache) replace(key matchKey, m matches) *matchEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.byKey[key]; old != nil {
		if old.m.set.size >= m.set.size {
			return nil
		}
		c.room.Remove(old.item)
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

// minKeptMatches is the number of values from which it is worth keeping which
// of them pass.
const minKeptMatches = 1024

// matchKey returns the key of a condition over dictionary column c; ok is false
// for what is not kept.
func (sp *Filter) matchKey(ctx *fn.Context, c *scan.Column, e plan.Expr) (key matchKey, ok bool) {
	if sp.matches == nil || c.Dict == nil || c.Values.N < minKeptMatches || !scan.Steady(e) {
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

// first returns what was decided for the first n values.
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

// grown returns the members of a set as a bitmap for n ids, which are as many
// or more.
func (s *idSet) grown(n int) column.Bitmap {
	b := column.NewBitmap(n)
	copy(b, s.bitmap())
	return b
}
