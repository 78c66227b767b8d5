package visibility

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/segment/temporal"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
	"github.com/alluviumdb/alluvium/server/instance"
)

// TemporalCache owns the key indexes of a server's temporal tables, which share one memory budget.
// Large arrays are allocated off-heap, up to three quarters of the budget, and then spill to files.
// Heap memory gets the rest of the budget and is managed as an LRU cache. Evicting an index that is
// entirely on the heap drops it. Evicting a larger index frees only its cached results and its data
// for small segments. Its remaining heap memory stays, unless that of several such indexes would exceed
// an eighth of the budget, or that of one index the whole budget.
//
// TemporalCache is safe for concurrent use. Lock order: temporalFilter.mu, then mu. Eviction
// callbacks run without either.
type TemporalCache struct {
	log    *slog.Logger
	limit  atomic.Int64 // the budget
	heap   *cache.Cache
	memory *offheap.Memory // nil if indexes cannot spill
	// warned is the Unix time of the last warning that a table does not fit in the cache.
	warned atomic.Int64

	mu      sync.Mutex
	indexes map[*temporalIndex]struct{} // the cached indexes; each entry holds a reference to its temporal.Table
}

// temporalIndex is an entry of a TemporalCache.
type temporalIndex struct {
	*temporal.Table
	id bucketKey
	// created is the latest commit when the index was created.
	created uint64
	onDrop  func()

	// TemporalCache.mu guards these fields.
	item *cache.Item
	used time.Time
	// kept is the heap memory that an eviction has left, which item does not cover.
	kept int64
}

// NewTemporalCache returns a cache with a budget of limit bytes, as in cache.New. Indexes spill to
// unencrypted files in dir. If dir is empty they stay on the heap. The queries that build them are
// charged for their heap memory.
func NewTemporalCache(log *slog.Logger, limit int64, dir string) *TemporalCache {
	c := &TemporalCache{log: log, heap: cache.New(limit), indexes: map[*temporalIndex]struct{}{}}
	if c.limit.Store(c.heap.Capacity()); dir != "" {
		c.memory = offheap.NewMemory(c.Capacity()/4*3, dir)
	}
	return c
}

// Capacity returns the budget in bytes.
func (c *TemporalCache) Capacity() int64 { return c.limit.Load() }

// SetCapacity changes the budget, and evicts the heap memory that no longer fits. Off-heap arrays keep the limit that they
// had at first.
func (c *TemporalCache) SetCapacity(bytes int64) {
	c.limit.Store(bytes)
	c.heap.SetCapacity(c.heapCapacity())
}

// heapCapacity returns the bytes available on the heap: the budget minus the off-heap memory in use, but at least a quarter of it.
func (c *TemporalCache) heapCapacity() int64 {
	anonymous, _ := c.memory.Usage()
	return max(c.Capacity()-anonymous, c.Capacity()/4)
}

// add creates an empty index, which the caller must release. Its files count toward the disk share of user.
// head is the latest commit. onDrop is called when the index leaves the cache.
func (c *TemporalCache) add(id bucketKey, user string, cols temporal.Columns, head uint64, onDrop func()) *temporalIndex {
	x := &temporalIndex{Table: temporal.NewTable(c.memory, user, cols), id: id, created: head, onDrop: onDrop, used: time.Now()}
	x.item = c.newItem(x)
	x.Retain()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.indexes[x] = struct{}{}
	return x
}

func (c *TemporalCache) newItem(x *temporalIndex) *cache.Item {
	return cache.NewItem(cache.Events, func() { c.evict(x) })
}

// release records a use of an index and its current size, and drops the caller's reference.
func (c *TemporalCache) release(x *temporalIndex, table string) {
	defer x.Release()
	c.mu.Lock()
	item := x.item
	x.used, x.kept = time.Now(), 0
	c.mu.Unlock()
	bytes, capacity := x.Bytes(), c.heapCapacity()
	c.heap.SetCapacity(capacity)
	c.heap.Put(item, bytes)
	c.heap.Hit(item)
	if capacity > 0 && bytes > capacity && x.MappedBytes() == 0 {
		if now, last := time.Now().Unix(), c.warned.Load(); now-last >= 600 && c.warned.CompareAndSwap(last, now) {
			c.log.Warn("temporal table keys do not fit in the cache and are reread by every query; add memory or increase --cache-bytes",
				"table", table, "needs", resource.Bytes(bytes), "has", resource.Bytes(capacity))
		}
	}
}

func (c *TemporalCache) evict(x *temporalIndex) {
	if x.MappedBytes() == 0 {
		c.drop(x)
		return
	}
	x.Shrink()
	rest := x.Bytes()
	c.mu.Lock()
	x.item, x.kept = c.newItem(x), rest // an evicted LRU entry cannot be reused
	c.mu.Unlock()
	for other := c.nextToDrop(x); other != nil; other = c.nextToDrop(x) {
		c.drop(other)
	}
}

// nextToDrop returns an index to drop after x has been shrunk, or nil if the shrunken indexes fit. A key with many
// columns has megabytes of arrays that are each too small to be off-heap.
//
// Idle indexes go first. Among those in use, x goes, because queries visit a table's buckets in turn, and would never
// find the least recently used one. A single index may keep more, because every query would otherwise read all its keys again.
func (c *TemporalCache) nextToDrop(x *temporalIndex) *temporalIndex {
	const inUse = time.Minute
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.indexes[x]; !ok {
		return nil
	}
	oldest, total := x, int64(0)
	for other := range c.indexes {
		if total += other.kept; other.kept > 0 && other.used.Before(oldest.used) {
			oldest = other
		}
	}
	switch {
	case total <= max(c.Capacity()/8, minKeptBytes), total == x.kept && total <= max(c.Capacity(), 4*minKeptBytes):
		return nil
	case time.Since(oldest.used) > inUse:
		return oldest
	}
	return x
}

// minKeptBytes lets indexes spill even if the budget is tiny.
const minKeptBytes = 8 << 20

func (c *TemporalCache) drop(x *temporalIndex) {
	c.dropIf(func(other *temporalIndex) bool { return other == x })
}

// dropIf removes the indexes that match. Running queries keep theirs until they release them.
func (c *TemporalCache) dropIf(match func(*temporalIndex) bool) {
	var dropped []*temporalIndex
	c.mu.Lock()
	for x := range c.indexes {
		if match(x) {
			delete(c.indexes, x)
			c.heap.Remove(x.item)
			dropped = append(dropped, x)
		}
	}
	c.mu.Unlock()
	for _, x := range dropped {
		x.onDrop()
		x.Release()
	}
}

// temporalIdleTime is how long an unused index is kept. It outlasts the gap between daily jobs.
const temporalIdleTime = 36 * time.Hour

// Sweep drops an index if it is idle, its table was dropped, this server holds no segment of its
// bucket's partition, or it may contain keys that ERASE has removed.
func (c *TemporalCache) Sweep(st *clusterview.State, holds func(instance.PartitionID) bool) {
	c.dropIf(func(x *temporalIndex) bool {
		t := st.Tables[x.id.table]
		return t == nil || !holds(instance.PartitionID{Table: x.id.table, Partition: x.id.bucket.Partition(x.id.layout)}) ||
			t.Bucket(x.id.bucket).LastErasure() > x.created || time.Since(x.used) > temporalIdleTime
	})
}

// Clear drops all indexes.
func (c *TemporalCache) Clear() { c.dropIf(func(*temporalIndex) bool { return true }) }

// Stats returns the cache's statistics, and the bytes in files, which the statistics exclude.
func (c *TemporalCache) Stats() (stats cache.Stats, spilled int64) {
	anonymous, spilled := c.memory.Usage()
	stats = c.heap.Stats()[cache.Events]
	stats.Bytes += anonymous
	return stats, spilled
}

// spillError adds a SQLSTATE to an error from spilling a key index to disk. It returns other errors
// unchanged.
func spillError(err error) error {
	if errors.Is(err, offheap.ErrAllocation) {
		return sqlerr.New(sqlerr.DiskFull, "could not spill the key index of a temporal table to disk: %w", err)
	}
	return err
}
