package segstore

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/segment"
)

// DeleteMask holds the documents of a segment that were deleted as of a log index. It is immutable.
type DeleteMask struct {
	// File is the local file or deep-store object whose documents the mask lists. It is nil for a
	// segment in memory, whose documents are always in the order of their rows.
	File segment.Segment
	// Index is the log index of the last delete that the mask includes.
	Index   uint64
	Deleted *roaring.Bitmap
	// Visible holds the other documents, and Identity is the cache key of the masked segment. Both are
	// nil for a segment in memory, which may still grow.
	Visible  *roaring.Bitmap
	Identity *segment.Identity

	item *cache.Item // the entry in Set.Masks
}

// Bytes estimates the memory of m.
func (m *DeleteMask) Bytes() int64 {
	const fixedBytes = 256
	n := fixedBytes + m.Deleted.GetSizeInBytes()
	if m.Visible != nil {
		n += m.Visible.GetSizeInBytes()
	}
	return int64(n)
}

// CachedMask returns the latest cached mask of file whose log index is at most index. It returns nil
// if there is none or h is nil.
func (h *Handle) CachedMask(file segment.Segment, index uint64) (latest *DeleteMask) {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.masks {
		if m.File == file && m.Index <= index && (latest == nil || m.Index > latest.Index) {
			latest = m
		}
	}
	if latest != nil && latest.Index == index { // an earlier mask is about to be replaced
		h.set.Masks.Hit(latest.item)
	}
	return latest
}

// maxMasks is the number of masks cached per segment: the current one and a few snapshots.
const maxMasks = 4

// CacheMask caches m, unless h is nil or no longer serves the segment from m.File. It reports whether m took
// unused room in the cache. Otherwise m, or the masks that it has evicted, can stay in use outside the cache's budget.
func (h *Handle) CacheMask(m *DeleteMask) (hadRoom bool) {
	if h == nil {
		return false
	}
	m.item = cache.NewItem(cache.Matches, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.dropMasks(func(other *DeleteMask) bool { return other == m })
	})
	added, evicted := h.addMask(m)
	if !added {
		return false
	}
	masks, size := h.set.Masks, m.Bytes()
	hadRoom = !evicted && masks.Stats()[cache.Matches].Bytes+size <= masks.Capacity()
	masks.Put(m.item, size) // may evict masks of h, so h.mu must be free
	masks.Hit(m.item)       // otherwise the outdated masks, which have had hits, would outlast the current ones
	return hadRoom
}

func (h *Handle) addMask(m *DeleteMask) (added, evicted bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropped {
		return false, false
	}
	if m.File != nil && m.File != segment.Segment(h.stored.file) && m.File != segment.Segment(h.stored.remote) {
		return false, false
	}
	if slices.ContainsFunc(h.masks, func(other *DeleteMask) bool { return other.File == m.File && other.Index == m.Index }) {
		return false, false // a concurrent query was faster
	}
	if evicted = len(h.masks) >= maxMasks; evicted { // evict the oldest entry, unless it has the latest deletes
		oldest := h.masks[0]
		if oldest.Index > max(h.masks[1].Index, m.Index) {
			oldest = h.masks[1]
		}
		h.dropMasks(func(other *DeleteMask) bool { return other == oldest })
	}
	h.masks = append(h.masks, m)
	return true, evicted
}

// dropMasks removes the cached masks that match. The caller holds h.mu.
func (h *Handle) dropMasks(match func(*DeleteMask) bool) {
	h.masks = slices.DeleteFunc(h.masks, func(m *DeleteMask) bool {
		if !match(m) {
			return false
		}
		h.set.Masks.Remove(m.item)
		return true
	})
}
