package mutable

import (
	"runtime"
	"sync/atomic"
)

// lazyIndexMemory accounts for the JSON path caches and the vector indexes that queries build. One query can extend
// those of any number of columns and segments, faster than seals free them. It also accounts for the inverted indexes
// that Segment.Restore builds.
type lazyIndexMemory struct{ bytes, limit atomic.Int64 }

// lazyIndexes covers all segments of the process.
var lazyIndexes lazyIndexMemory

// SetLazyIndexLimit sets the size in bytes at which the JSON path caches, vector indexes and restored inverted indexes of all
// segments together stop growing; 0 means no limit. Queries then read the values that are not indexed. Only a seal frees this memory.
func SetLazyIndexLimit(bytes int64) { lazyIndexes.limit.Store(bytes) }

// haveRoom reports whether the indexes may grow, if work in progress is about to take pending bytes.
func (m *lazyIndexMemory) haveRoom(pending int64) bool {
	limit := m.limit.Load()
	return limit == 0 || m.bytes.Load()+pending < limit
}

// newShare returns a counter for bytes that s has added to m.bytes. They are subtracted again once s is garbage.
func (m *lazyIndexMemory) newShare(s *Segment) *atomic.Int64 {
	share := new(atomic.Int64)
	runtime.AddCleanup(s, func(share *atomic.Int64) { m.bytes.Add(-share.Load()) }, share)
	return share
}
