package resource

import (
	"context"
	"log/slog"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCachesFollowTheRoomInTheHeap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(1 << 20)
		var capacity atomic.Int64
		capacity.Store(160)
		pool.AddCache(160, capacity.Store)
		guard := heapGuard{pool: pool, log: slog.New(slog.DiscardHandler)}
		const roomy, tight, crowded = 600, 700, 800
		for i, step := range []struct {
			after        time.Duration
			live, cycles uint64
			want         int64
		}{
			{time.Hour, roomy, 10, 160},
			{0, crowded, 11, 80},
			{0, crowded, 12, 80}, // this collection may have begun before the eviction
			{0, crowded, 13, 40},
			{0, crowded, 15, 20},
			{0, crowded, 17, 10},
			{0, crowded, 19, 10},
			{time.Hour, tight, 21, 10},
			{cacheGrowthDelay / 2, roomy, 22, 10},
			{cacheGrowthDelay / 2, roomy, 22, 20},
			{0, roomy, 22, 20},
			{cacheGrowthDelay, roomy, 22, 40},
			{cacheGrowthDelay, roomy, 22, 80},
			{cacheGrowthDelay, roomy, 22, 160},
			{cacheGrowthDelay, roomy, 22, 160},
		} {
			time.Sleep(step.after)
			guard.check(heapState{limit: 1000, live: step.live, cycles: step.cycles})
			if synctest.Wait(); capacity.Load() != step.want || pool.CacheShare() != float64(step.want)/160 {
				t.Fatalf("step %d: capacity %d and share %v, want %d of 160", i, capacity.Load(), pool.CacheShare(), step.want)
			}
		}
	})
}

// The roles of a process start one after another, and the first ones can crowd the heap.
func TestCacheAddedToACrowdedHeapStartsSmall(t *testing.T) {
	pool := NewPool(1 << 20)
	pool.AddCache(160, func(int64) {})
	<-pool.caches.halve(maxHalvings)
	var capacity atomic.Int64
	if pool.AddCache(160, capacity.Store); capacity.Load() != 10 {
		t.Errorf("capacity %d, want 10", capacity.Load())
	}
}

// blockCache holds blocks of 1 MiB up to its capacity.
type blockCache struct {
	mu     sync.Mutex
	blocks [][]byte
}

func newFullCache(pool *Pool, blocks int) *blockCache {
	c := &blockCache{}
	for range blocks {
		c.blocks = append(c.blocks, make([]byte, 1<<20))
	}
	pool.AddCache(int64(blocks)<<20, func(capacity int64) {
		c.mu.Lock()
		defer c.mu.Unlock()
		clear(c.blocks[capacity>>20:])
	})
	return c
}

func TestStatementTakesTheMemoryOfCaches(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	pool := NewPool(256 << 20)
	cache := newFullCache(pool, 400)
	if err := pool.OpenFor(context.Background(), "user", 0, nil).Reserve(200 << 20); err != nil {
		t.Error(err)
	}
	if share := pool.CacheShare(); share != 0.25 {
		t.Errorf("the cache has %v of its capacity left, although a quarter fits", share)
	}
	runtime.KeepAlive(cache)
}

// An eviction can need a lock that the statement holds.
func TestStatementDoesNotWaitForeverForACache(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	pool := NewPool(256 << 20)
	locked := newFullCache(pool, 400)
	locked.mu.Lock()
	if pool.OpenFor(context.Background(), "user", 0, nil).Reserve(200<<20) == nil {
		t.Error("the cache and the reservation together exceed the limit")
	}
	locked.mu.Unlock()
	if resized := pool.caches.halve(0); resized != nil {
		<-resized
	}
}
