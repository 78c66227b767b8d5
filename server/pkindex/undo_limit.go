package pkindex

import (
	"slices"
	"time"
)

// minUndoTime is how long an undo log keeps an entry even if memory is short. Running queries read at positions that are
// slightly behind the index.
const minUndoTime = 10 * time.Second

// limitUndoLogs shortens the largest undo logs until all of them together take at most limit bytes. They grow with the
// rate of updates and cannot spill. The oldest snapshots of those partitions then expire early.
func (s *Set) limitUndoLogs(limit int64) {
	parts := s.All()
	sizes := make([]int64, len(parts))
	for i, part := range parts {
		sizes[i] = part.Index().Stats().UndoBytes
	}
	keep := equalShare(slices.Clone(sizes), limit)
	for i, part := range parts {
		if sizes[i] > keep {
			part.Index().TrimUndoLog(time.Now().Add(-minUndoTime), keep)
		}
	}
}

// equalShare returns the largest size to which the given sizes can be cut so that they add up to at most limit. It sorts sizes.
func equalShare(sizes []int64, limit int64) int64 {
	slices.Sort(sizes)
	left := limit
	for i, size := range sizes {
		if share := left / int64(len(sizes)-i); size > share {
			return share
		}
		left -= size
	}
	return limit
}
