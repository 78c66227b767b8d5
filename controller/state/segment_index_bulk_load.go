package state

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// segmentLoad collects the segments of a snapshot in order to bulk-load the maps.
type segmentLoad struct {
	at      []segmentKey
	entries []indexedSegment
	held    []serverKey
	loaded  []loadSegmentKey
	pending []segmentKey
	retired []segmentKey
	// needsInserts is set if the input has duplicates or is unsorted. The segments are then inserted one
	// by one, and the last duplicate wins.
	needsInserts bool
}

// Load adds a segment of a snapshot to an empty map. It becomes visible with FinishLoad.
func (m *segmentIndex) Load(seg *pb.Segment) {
	if m.loading == nil {
		m.loading = &segmentLoad{}
	}
	l := m.loading
	at := segmentKey{positionOf(seg), strings.Clone(seg.Name)}
	if n := len(l.at); n > 0 && at.Compare(l.at[n-1]) <= 0 {
		l.needsInserts = true
	}
	l.at, l.entries = append(l.at, at), append(l.entries, m.entryOf(seg, len(l.at)))
	for _, id := range holders(seg) {
		l.held = append(l.held, serverKey{m.number(id), at.position})
	}
	if seg.Load != 0 {
		l.loaded = append(l.loaded, loadSegmentKey{seg.Load, at})
	}
	if isPending(seg) {
		l.pending = append(l.pending, at)
	}
	if seg.RetiredMicros != 0 {
		l.retired = append(l.retired, at)
	}
}

// FinishLoad indexes the segments that were passed to Load.
func (m *segmentIndex) FinishLoad() {
	l := m.loading
	if l == nil {
		return
	}
	m.loading = nil
	names := make([]int, len(l.at))
	for i := range names {
		names[i] = i
	}
	slices.SortFunc(names, func(a, b int) int { return strings.Compare(l.at[a].name, l.at[b].name) })
	keys, spots := make([]sortedKey, len(names)), make([]position, len(names))
	for i, n := range names {
		keys[i], spots[i] = sortedKey(l.at[n].name), l.at[n].position
		l.needsInserts = l.needsInserts || i > 0 && keys[i] == keys[i-1]
	}
	if l.needsInserts {
		for i, at := range l.at {
			m.Set(l.entries[i].decode(at.name))
		}
		return
	}
	slices.SortFunc(l.held, serverKey.Compare)
	l.held = slices.Compact(l.held)
	m.byKey, m.byName = treemap.Build(l.at, l.entries), treemap.Build(keys, spots)
	m.byServer = treemap.Build(l.held, make([]struct{}, len(l.held)))
	slices.SortFunc(l.loaded, loadSegmentKey.Compare)
	m.byLoad = treemap.Build(l.loaded, make([]struct{}, len(l.loaded)))
	m.pending, m.retired = treemap.Build(l.pending, make([]struct{}, len(l.pending))), treemap.Build(l.retired, make([]struct{}, len(l.retired)))
}
