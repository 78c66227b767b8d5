package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// memory accounts for consuming segments and ended segments that are not built yet, in bytes. Above
// the budget, the largest consuming segment is sealed early. Above the hard limit, consumers pause
// until a build frees memory.
//
// Primary-key indexes count against the same limit. Sealing does not shrink them, so a quarter of
// the limit is reserved for segments, and keys beyond the rest spill to disk.
type memory struct {
	arena   *vfs.Arena // allocates the primary-key maps
	limit   atomic.Int64
	held    atomic.Int64 // by all segments
	pending atomic.Int64 // by ended segments that wait for their build
	keys    atomic.Int64 // by primary-key indexes

}

// budget returns the bytes available to segments.
func (m *memory) budget() int64 { return max(m.limit.Load()-m.keys.Load(), m.limit.Load()/4) }

// hardLimit is 25% above the budget, which leaves time to seal before consumers must pause.
func (m *memory) hardLimit() int64 { return m.budget() + m.budget()/4 }

// shouldSeal reports whether memory is over budget and pending builds will free at most half of it.
func (m *memory) shouldSeal() bool {
	held := m.held.Load()
	return held > m.budget() && m.pending.Load() <= held/2
}

func (m *memory) overHardLimit() bool { return m.held.Load() > m.hardLimit() }

var errMemory = errors.New("consuming segment memory is at its limit: waiting for segments to be sealed and built")

// waitForMemory pauses the consumer briefly above the hard limit, and reports whether it did. An
// empty segment proceeds if no build is pending, because waiting would free nothing.
func (c *consumer) waitForMemory(ctx context.Context) bool {
	m := &c.svc.segments.memory
	if !m.overHardLimit() || c.records == 0 && m.pending.Load() == 0 {
		return false
	}
	c.setState(consumerRetrying, errMemory)
	c.env.metrics.memoryWaits.Inc()
	c.env.requestReconcile()
	c.pause(ctx, 50*time.Millisecond)
	return true
}

// accountMemory charges the indexes to the memory budget. Most of their memory is off-heap, so it
// also adjusts the garbage collector's limit. Only the reconcile loop calls it.
func (s *keySets) accountMemory() {
	m, filed := &s.segments.memory, s.segments.memory.arena.Filed()
	n := max(s.bytes()-filed, 0)
	m.keys.Store(n)
	s.env.metrics.keysHeld.Set(float64(n))
	resource.Yield()
	if crowded := filed > 0 || n > m.limit.Load()/4*3; crowded != s.crowded {
		if s.crowded = crowded; crowded {
			s.env.log.Warn("primary key indexes use most of the memory for consuming segments; sealing early and spilling keys to disk (add memory or servers, or set a key TTL)",
				"bytes", n, "filed", filed, "limit", m.limit.Load())
		}
	}
}

// sealLargest seals the largest consuming segment early when all together are
// over the memory limit.
func (s *tableSet) sealLargest() {
	if !s.segments.memory.shouldSeal() {
		return
	}
	var largest *consumer
	for _, c := range s.allConsumers() {
		if c.live.Rows() > 0 && (largest == nil || c.live.Bytes() > largest.live.Bytes()) {
			largest = c
		}
	}
	if largest != nil && !largest.forced.Swap(true) {
		s.env.log.Warn("consuming segment memory is over its limit; sealing early", "bytes", s.segments.memory.held.Load(), "keys", s.segments.memory.keys.Load(), "limit", s.segments.memory.limit.Load(), "segment", largest.name())
	}
}
