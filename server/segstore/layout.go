package segstore

import (
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// InvalidateLayout discards the cached result of the last layout comparison.
func (h *Handle) InvalidateLayout() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.layoutChecked = nil
}

// DesiredLayout returns the definition that determines a file's layout: the segment's own schema
// version with the current index config.
func DesiredLayout(t *clusterview.Table, m *segment.Metadata) (*schema.Table, error) {
	return t.At(m.SchemaVersion)
}

// NeedsReindex reports whether the file's layout differs from the table config. A match is cached
// per definition.
func (h *Handle) NeedsReindex(t *clusterview.Table) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.file == nil || h.layoutChecked == t.Def {
		return false
	}
	m := h.file.Metadata()
	if def, err := DesiredLayout(t, m); err == nil && def.Layout() != m.Layout {
		return true
	}
	// Cache the result even if DesiredLayout failed, because a file with an unknown schema version
	// cannot be reindexed.
	h.layoutChecked = t.Def
	return false
}

// RemoteLayoutDiffers reports whether a remote segment's layout differs from the table config. The
// result is cached per definition.
func (h *Handle) RemoteLayoutDiffers(t *clusterview.Table, m *segment.Metadata) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.remote != nil && h.layoutChecked != t.Def {
		def, err := DesiredLayout(t, m)
		h.layoutChecked, h.otherLayout = t.Def, err == nil && def.Layout() != m.Layout
	}
	return h.otherLayout
}
