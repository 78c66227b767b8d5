package segstore

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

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
	return latest
}

// maxMasks is the number of masks cached per segment: the current one and a few snapshots.
const maxMasks = 4

// CacheMask caches m. It does nothing if h is nil or no longer serves the segment from m.File.
func (h *Handle) CacheMask(m *DeleteMask) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if m.File != nil && m.File != segment.Segment(h.stored.file) && m.File != segment.Segment(h.stored.remote) && !h.Encrypted.isCachedReader(m.File) {
		return
	}
	if slices.ContainsFunc(h.masks, func(other *DeleteMask) bool { return other.File == m.File && other.Index == m.Index }) {
		return // a concurrent query was faster
	}
	if len(h.masks) >= maxMasks { // evict the oldest entry, unless it has the latest deletes
		i := 0
		if h.masks[0].Index > max(h.masks[1].Index, m.Index) {
			i = 1
		}
		h.masks = slices.Delete(h.masks, i, i+1)
	}
	h.masks = append(h.masks, m)
}
