// Package lru implements a least-recently-used cache.
package lru

import (
	"container/list"
	"sync"
	"time"
)

// maxIdle is how long an entry may go unused. Entries can hold values that have since been erased.
const maxIdle = 24 * time.Hour

// Cache limits the number, the size and the idle time of its entries. It is safe for concurrent use.
type Cache[K comparable, V any] struct {
	mu              sync.Mutex
	epoch           uint64
	maxEntries      int
	bytes, maxBytes int64
	order           list.List // elements are *entry, most recently used first
	byKey           map[K]*list.Element
}

type entry[K comparable, V any] struct {
	key   K
	value V
	bytes int64
	used  time.Time
}

// New returns an empty cache.
func New[K comparable, V any](maxEntries int, maxBytes int64) *Cache[K, V] {
	return &Cache[K, V]{maxEntries: maxEntries, maxBytes: maxBytes, byKey: map[K]*list.Element{}}
}

// Get returns the value of a key, or the zero value if the key is not cached.
func (c *Cache[K, V]) Get(k K) (v V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	el := c.byKey[k]
	if el == nil {
		return v
	}
	e, now := el.Value.(*entry[K, V]), time.Now()
	if now.Sub(e.used) > maxIdle {
		c.remove(el)
		return v
	}
	c.order.MoveToFront(el)
	e.used = now
	return e.value
}

// Put replaces the entry of a key. The new entry stays even if it alone exceeds the limit on bytes.
func (c *Cache[K, V]) Put(k K, v V, bytes int64) { c.put(k, v, bytes, true) }

// PutIfSmall is like Put, but does not cache a value above a quarter of the limit on bytes. It still removes the old entry.
func (c *Cache[K, V]) PutIfSmall(k K, v V, bytes int64) { c.put(k, v, bytes, false) }

func (c *Cache[K, V]) put(k K, v V, bytes int64, anySize bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if el := c.byKey[k]; el != nil {
		c.remove(el)
	}
	if !anySize && bytes > c.maxBytes/4 {
		return
	}
	c.byKey[k] = c.order.PushFront(&entry[K, V]{k, v, bytes, time.Now()})
	c.bytes += bytes
	c.shrink()
}

// SetMaxBytes changes the limit on the size of all entries. It keeps the most recently used one in any case.
func (c *Cache[K, V]) SetMaxBytes(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxBytes = n
	c.shrink()
}

// StartEpoch empties the cache, unless epoch equals that of the previous call.
func (c *Cache[K, V]) StartEpoch(epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.epoch != epoch {
		c.epoch, c.bytes = epoch, 0
		c.order.Init()
		clear(c.byKey)
	}
}

// DeleteFunc removes the values for which del returns true. del must not use the cache.
func (c *Cache[K, V]) DeleteFunc(del func(V) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, el := range c.byKey {
		if del(el.Value.(*entry[K, V]).value) {
			c.remove(el)
		}
	}
}

func (c *Cache[K, V]) shrink() {
	for oldest := c.order.Back(); oldest != nil; oldest = c.order.Back() {
		full := c.order.Len() > c.maxEntries || c.bytes > c.maxBytes && c.order.Len() > 1
		if !full && time.Since(oldest.Value.(*entry[K, V]).used) <= maxIdle {
			return
		}
		c.remove(oldest)
	}
}

func (c *Cache[K, V]) remove(el *list.Element) {
	e := c.order.Remove(el).(*entry[K, V])
	delete(c.byKey, e.key)
	c.bytes -= e.bytes
}
