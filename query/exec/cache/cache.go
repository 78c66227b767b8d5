// Package cache provides one memory budget and eviction policy for data cached across queries, such
// as results, global dictionaries and predicate matches. It tracks only sizes and recency; each
// owner stores and indexes its own entries.
//
// Lock order: an owner's lock before Cache.mu. Eviction callbacks run without Cache.mu.
package cache

import (
	"sync"
	"time"
)

// Kind classifies items for statistics.
type Kind uint8

// The kinds of items.
const (
	Results        Kind = iota // complete results of Engine.RunLeaf
	PartialResults             // partial aggregation results
	Dictionaries               // global dictionaries
	Matches                    // dictionary IDs or documents that match a predicate
	Events                     // in-memory indexes over the change events of temporal tables
	kinds
)

func (k Kind) String() string {
	return [...]string{Results: "answers", PartialResults: "parts", Dictionaries: "numbers", Matches: "matches", Events: "events"}[k]
}

// DefaultBytes is the default capacity of a Cache.
const DefaultBytes = 512 << 20

// Stats holds the cumulative counters and current size of one kind.
type Stats struct {
	Kind           Kind
	Hits, Misses   int64
	Evictions      int64
	Entries, Bytes int64
}

// Cache is a segmented LRU (Karedla et al., "Caching Strategies to Improve Disk System
// Performance", 1994). New items enter a probationary list, and a hit promotes them to a protected
// list, whose overflow is demoted again. Items that were never reused are thus evicted first. It is
// safe for concurrent use.
type Cache struct {
	mu                   sync.Mutex
	limit, bytes         int64
	probation, protected list
	stats                [kinds]Stats
}

// New returns a cache of limit bytes. Zero means DefaultBytes; negative disables caching.
func New(limit int64) *Cache {
	if limit == 0 {
		limit = DefaultBytes
	}
	return &Cache{limit: max(limit, 0)}
}

// Capacity returns the cache's limit in bytes.
func (c *Cache) Capacity() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.limit
}

// protectedTenths is the protected list's share of the capacity, in tenths.
const protectedTenths = 8

// Put inserts x or updates its size in bytes, evicting items as needed. It ignores an item that was
// removed or evicted. Eviction callbacks run on the calling goroutine after the cache is unlocked.
func (c *Cache) Put(x *Item, size int64) {
	for _, old := range c.put(x, size) {
		old.evicted()
	}
}

func (c *Cache) put(x *Item, size int64) []*Item {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x.removed {
		return nil
	}
	if l := x.list; l != nil {
		l.drop(x)
		l.push(x) // an update counts as a use, but does not promote the item
	} else {
		c.probation.push(x)
		c.stats[x.kind].Entries++
	}
	c.resize(x, size)
	if size > c.limit {
		c.evict(x)
		return []*Item{x}
	}
	return c.shrink(x)
}

// SetCapacity changes the limit in bytes, evicting items as needed.
func (c *Cache) SetCapacity(limit int64) {
	c.mu.Lock()
	c.limit = max(limit, 0)
	out := c.shrink(nil)
	c.mu.Unlock()
	for _, x := range out {
		x.evicted()
	}
}

// maxIdle is how long an item may go unused. Owners do not learn that a segment was merged or
// has expired, so without this limit the cache would fill with items that no query can use.
const maxIdle = 24 * time.Hour

// shrink evicts items other than keep until the cache is within its limit and has no idle items. The
// caller holds mu.
func (c *Cache) shrink(keep *Item) (out []*Item) {
	for _, l := range []*list{&c.probation, &c.protected} {
		for x := l.back; x != nil && (c.bytes > c.limit || time.Since(x.pushed) > maxIdle); {
			next := x.prev
			if x != keep {
				out = append(out, x)
				c.evict(x)
			}
			x = next
		}
	}
	return out
}

func (c *Cache) evict(x *Item) {
	c.drop(x)
	c.stats[x.kind].Evictions++
}

func (c *Cache) resize(x *Item, size int64) {
	grown := size - x.size
	x.size = size
	x.list.bytes += grown
	c.bytes += grown
	c.stats[x.kind].Bytes += grown
}

// drop removes x permanently. The caller holds mu.
func (c *Cache) drop(x *Item) {
	c.resize(x, 0)
	x.list.drop(x)
	x.removed = true
	c.stats[x.kind].Entries--
}

// Remove removes x permanently without calling its eviction callback.
func (c *Cache) Remove(x *Item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x.list != nil {
		c.drop(x)
	}
	x.removed = true
}

// Hit records a cache hit and promotes x.
func (c *Cache) Hit(x *Item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats[x.kind].Hits++
	if x.list == nil {
		return
	}
	x.list.drop(x)
	c.protected.push(x)
	for c.protected.bytes > c.limit/10*protectedTenths && c.protected.back != x {
		old := c.protected.back
		c.protected.drop(old)
		c.probation.push(old)
	}
}

// Miss records a cache miss.
func (c *Cache) Miss(k Kind) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats[k].Misses++
}

// Stats returns statistics indexed by Kind.
func (c *Cache) Stats() []Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]Stats, kinds)
	for k := range out {
		out[k] = c.stats[k]
		out[k].Kind = Kind(k)
	}
	return out
}
