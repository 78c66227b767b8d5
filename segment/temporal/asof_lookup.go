package temporal

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// A point-in-time query scans events newest first until it has found one for every key. A single
// key that has not changed for a long time would force it to scan the whole history. Once most keys
// are resolved, the remaining keys are therefore looked up in the key index.

// lookUpCost is the cost of fetching a row through the index, relative to scanning one.
const lookUpCost = 4

// worthLookingUp reports whether index lookups for the given number of keys are cheaper than
// scanning the given number of rows.
func (r *resolver) worthLookingUp(keys, rows int) bool {
	// Each key is probed in every source, whether or not it has rows there.
	return keys*max(r.rows()/max(r.keys, 1)+1, len(r.sources))*lookUpCost < rows
}

// ahead estimates from the zone maps how many more rows a newest-first scan with the time filter w
// would read, if it continued from the given source and block.
func (r *resolver) ahead(source, block int, w *window) (rows int) {
	for i, s := range r.sources[source:] {
		if i > 0 {
			block = s.blocks() - 1
		}
		for b := block; b >= 0; b-- {
			rows += s.near(b, w)
		}
	}
	return rows
}

// near estimates from the zone map how many rows of block b can match w.
func (s *source) near(b int, w *window) (rows int) {
	m := s.times[b]
	if !s.mayMatch(&m.zone, w) {
		return 0
	}
	for i := range m.parts {
		if s.mayMatch(&m.parts[i], w) {
			rows += partRows
		}
	}
	return rows
}

// lookUpNewest uses the key index to resolve the keys that are not in seen. For each, it adds the
// newest event that overlaps the span to won.
func (r *resolver) lookUpNewest(span Span, seen column.Bitmap, won []column.Bitmap) error {
	unmet := column.NewBitmap(r.keys)
	unmet.SetAll(r.keys)
	for i := range unmet {
		unmet[i] &^= seen[i]
	}
	keys := unmet.Positions(0, nil)
	return r.eachKeyRange(len(keys), func(lo, hi int) error { return r.addNewest(keys[lo:hi], span, won) })
}

// addNewest looks up each key's newest event that overlaps span and sets the event's document in
// won, which has one bitmap per source. keys must be sorted.
func (r *resolver) addNewest(keys []uint32, span Span, won []column.Bitmap) error {
	parts, one := make([][]Span, len(keys)), []Span{span}
	for i := range parts {
		parts[i] = one
	}
	events, err := r.eventsOf(keys, parts)
	if err != nil {
		return err
	}
	events = slices.DeleteFunc(sortEvents(events), func(e event) bool { return !span.overlaps(e.from, e.to) })
	for i, e := range events {
		if i+1 < len(events) && events[i+1].key == e.key {
			continue
		}
		w := &won[e.source]
		if *w == nil {
			*w = column.NewBitmap(int(r.sources[e.source].docs))
		}
		w.Set(int(e.doc))
	}
	return nil
}

// nearKeys returns, in ascending order, the visible documents that have the same key as one of the
// given events and may overlap that event's interval.
func (s *source) nearKeys(dst []uint32, of []winner) []uint32 {
	dst = dst[:0]
	one := make([]Span, 1)
	for i := range of {
		one[0] = of[i].Span
		dst = s.appendNear(dst, of[i].key, one)
	}
	if s.live != nil {
		dst = slices.DeleteFunc(dst, func(d uint32) bool { return !s.live.Get(int(d)) })
	}
	return ascending(dst, s.docs)
}
