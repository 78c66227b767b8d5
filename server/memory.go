package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// memory counts what the segments hold in memory: the consuming ones, and the
// ended ones that are not yet built. Two marks bound it. Above the limit the
// largest consuming segment is sealed early; above the hard limit consumers wait
// until a build has freed something. Nothing is lost by waiting: the records
// stay in the stream.
//
// What is known of keys (segment/upsert) takes its part of the same limit. Nothing frees it but the end of
// its rows, so that a quarter of the limit stays with the segments, and keys beyond the rest lie in files.
type memory struct {
	arena   *vfs.Arena // of keys
	limit   atomic.Int64
	held    atomic.Int64 // by all segments
	pending atomic.Int64 // by ended segments that wait for their build
	keys    atomic.Int64 // by the indexes of keys
	crowded bool         // keys take most of the limit; reconcile's
}

// room is what segments may hold.
func (m *memory) room() int64 { return max(m.limit.Load()-m.keys.Load(), m.limit.Load()/4) }

// hardLimit is where consumers wait: a quarter above what segments may hold, which leaves
// room to seal before they must.
func (m *memory) hardLimit() int64 { return m.room() + m.room()/4 }

// seals tells whether a segment should be sealed early: not while what is over
// the limit is mostly on its way to be freed by builds.
func (m *memory) seals() bool {
	held := m.held.Load()
	return held > m.room() && m.pending.Load() <= held/2
}

func (m *memory) over() bool { return m.held.Load() > m.hardLimit() }

var errMemory = errors.New("consuming segment memory is at its limit: waiting for segments to be sealed and built")

// mustWait holds the consumer for a moment while the server is over its hard
// limit, and tells whether it did. A segment without rows goes on when no build
// is going to free anything: it could not be sealed either.
func (c *consumer) mustWait(ctx context.Context) bool {
	m := &c.srv.memory
	if !m.over() || c.records == 0 && m.pending.Load() == 0 {
		return false
	}
	c.setState(consumerRetrying, errMemory)
	c.srv.metrics.memoryWaits.Inc()
	c.srv.poke()
	c.pause(ctx, 50*time.Millisecond)
	return true
}

// countKeys takes in how much memory the indexes of keys hold, and lets Go's collector know of it: most of it
// lies beside the heap. Only reconcile calls it.
func (s *Server) countKeys() {
	m, filed := &s.memory, s.memory.arena.Filed()
	n := max(s.keys.bytes()-filed, 0)
	m.keys.Store(n)
	s.metrics.keysHeld.Set(float64(n))
	resource.Yield()
	if crowded := filed > 0 || n > m.limit.Load()/4*3; crowded != m.crowded {
		if m.crowded = crowded; crowded {
			s.log.Warn("primary key indexes use most of the memory for consuming segments; sealing early and spilling keys to disk (add memory or servers, or set a key TTL)",
				"bytes", n, "filed", filed, "limit", m.limit.Load())
		}
	}
}

// sealLargest seals the largest consuming segment early when all together are
// over the memory limit.
func (s *Server) sealLargest() {
	if !s.memory.seals() {
		return
	}
	var largest *consumer
	for _, c := range s.tables.allConsumers() {
		if c.live.Rows() > 0 && (largest == nil || c.live.Bytes() > largest.live.Bytes()) {
			largest = c
		}
	}
	if largest != nil && !largest.forced.Swap(true) {
		s.log.Warn("consuming segment memory is over its limit; sealing early", "bytes", s.memory.held.Load(), "keys", s.memory.keys.Load(), "limit", s.memory.limit.Load(), "segment", largest.name())
	}
}
