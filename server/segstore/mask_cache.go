package segstore

import (
	"slices"

	"github.com/alluviumdb/alluvium/segment"
)

// mask is a cached view of a sealed segment without the rows deleted as of a log index.
type mask struct {
	file  segment.Segment // the unmasked segment: a local file or a deep-store object
	index uint64          // log index of the last delete applied
	seg   *segment.Masked
}

// CachedMask returns the cached delete mask of file as of a log index, or nil.
func (h *Handle) CachedMask(file segment.Segment, index uint64) *segment.Masked {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.masks, func(m *mask) bool { return m.file == file && m.index == index })
	if i < 0 {
		return nil
	}
	return h.masks[i].seg
}

// maxMasks is the number of masks cached per segment: the current one and a few snapshots.
const maxMasks = 4

// CacheMask caches masked, which is file without the rows deleted as of the given Raft log index.
// It does nothing if the handle no longer serves the segment from file.
func (h *Handle) CacheMask(file segment.Segment, index uint64, masked *segment.Masked) {
	m := &mask{file, index, masked}
	h.mu.Lock()
	defer h.mu.Unlock()
	if m.file != segment.Segment(h.stored.file) && m.file != segment.Segment(h.stored.remote) && !h.Encrypted.isCachedReader(m.file) {
		return
	}
	if len(h.masks) >= maxMasks { // evict the oldest entry, unless it has the latest deletes
		i := 0
		if h.masks[0].index > max(h.masks[1].index, m.index) {
			i = 1
		}
		h.masks = slices.Delete(slices.Clone(h.masks), i, i+1)
	}
	h.masks = append(h.masks, m)
}
