package temporal

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// A cached result is updated incrementally if at most 1/advanceShare of its input rows changed.
const advanceShare = 32

// findBase returns a cached result that can be updated incrementally for the given sources, or nil.
// It picks the most recently used result that covers all valid time and has nearly the same input
// rows. That result may be for an earlier or a later commit.
func (t *Table) findBase(of []sourceKey) *cacheEntry {
	if of == nil {
		return nil
	}
	total := 0
	for _, sk := range of {
		total += int(sk.docs)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range slices.Backward(t.results) {
		if k.valid == Always && difference(k.of, of) <= total/t.share {
			return k
		}
	}
	return nil
}

// difference estimates how many rows differ between a and b, the input segments of two queries. If
// the queries see a segment with different masks or visible ranges, all of its rows count as
// different.
func difference(a, b []sourceKey) int {
	n := 0
	for _, x := range a {
		i := slices.IndexFunc(b, func(y sourceKey) bool { return x.sameSource(&y) })
		if i < 0 {
			n += int(x.docs)
			continue
		}
		n += max(int(x.docs), int(b[i].docs)) - min(int(x.docs), int(b[i].docs))
	}
	for _, y := range b {
		if !slices.ContainsFunc(a, func(x sourceKey) bool { return x.sameSource(&y) }) {
			n += int(y.docs)
		}
	}
	return n
}

// advance derives a result from base by re-resolving only the keys whose input rows differ.
func (r *resolver) advance(base *cacheEntry, of []sourceKey) (*result, error) {
	keys, ok := r.changed(base, of)
	// Probing every source for very many keys is slower than a scan.
	if !ok || keys.Count()*len(r.sources) > max(r.rows(), batchEvents) {
		return r.state()
	}
	list, walks := keys.Positions(0, nil), make([]walk, len(r.sources))
	for i, s := range r.sources {
		w := &walks[i]
		at := slices.IndexFunc(base.of, func(sk sourceKey) bool { return sk.sameSource(&of[i]) })
		if at < 0 {
			w.open(r, s, nil)
			continue
		}
		w.open(r, s, &base.result.of[at])
		if err := w.reserve(len(base.result.of[at].cuts)); err != nil {
			return nil, err
		}
		lo, hi, err := s.ix.prepareKeys(list)
		if err != nil {
			return nil, err
		}
		w.invalidate(keys, list[lo:hi], base.result.of[at].cuts)
	}
	if err := r.eachKeyRange(len(list), func(lo, hi int) error { return r.walkKeys(list[lo:hi], walks) }); err != nil {
		return nil, err
	}
	return resultOf(walks)
}

// walkKeys visits each key's events newest first and finds the parts of their valid-time periods
// that no newer event supersedes. It records them in walks, which has one entry per source. keys
// must be sorted.
func (r *resolver) walkKeys(keys []uint32, walks []walk) error {
	events, err := r.eventsOf(keys, nil)
	if err != nil {
		return err
	}
	events = sortEvents(events)
	var c cover
	var parts []Span
	for i, e := range slices.Backward(events) {
		if i == len(events)-1 || events[i+1].key != e.key {
			c = cover{more: spanBuffer{slots: c.more.slots}} // reuse the previous key's buffer
		}
		if err := r.poll(); err != nil {
			return err
		}
		w := &walks[e.source]
		if span, ok := w.extent(Span{e.from, e.to}); ok {
			parts = c.take(span, parts[:0])
			if err := w.record(e.doc, span, int64(e.op), parts); err != nil {
				return err
			}
		}
	}
	return nil
}

// invalidate prepares an incremental update. It removes from the walk's copy of a cached result the
// events of the changed keys, and the documents at or after w.s.docs. keys is the set of changed
// keys, list holds those that may occur in this segment, and cuts holds the cached result's
// fragments.
func (w *walk) invalidate(keys column.Bitmap, list []uint32, cuts []fragment) {
	w.known = make([]fragment, 0, len(cuts))
	for _, c := range cuts {
		if c.doc < w.s.docs && !keys.Get(int(w.s.keys[c.doc])) {
			w.known = append(w.known, c)
		}
	}
	trim(w.whole, int(w.s.docs))
	trim(w.closed, int(w.s.docs))
	var docs []uint32
	for _, k := range list {
		docs = w.s.ix.appendDocs(docs[:0], k, w.s.docs)
		for _, d := range docs {
			w.whole.Clear(int(d))
			if w.closed != nil {
				w.closed.Clear(int(d))
			}
		}
	}
}

// trim clears the bits at and after n in the last word.
func trim(b column.Bitmap, n int) {
	if n&63 != 0 && len(b) > 0 {
		b[len(b)-1] &= 1<<(n&63) - 1
	}
}

// changed compares the input of the cached result base with the current query's input, and returns
// the keys of the rows that were added or removed. It returns false if the index that holds those
// rows' keys has been evicted.
func (r *resolver) changed(base *cacheEntry, of []sourceKey) (keys column.Bitmap, ok bool) {
	keys, ok = column.NewBitmap(r.t.keys.Len()), true
	add := func(p indexKey, lo, hi uint32) {
		list := r.pin(p, true).between(lo, hi)
		ok = ok && len(list) == int(hi-lo)
		for _, k := range list {
			keys.Set(int(k))
		}
	}
	for _, sk := range base.of {
		if !slices.ContainsFunc(of, func(b sourceKey) bool { return sk.sameSource(&b) }) {
			add(sk.indexKey, 0, sk.docs)
		}
	}
	for _, b := range of {
		known := uint32(0)
		if i := slices.IndexFunc(base.of, func(sk sourceKey) bool { return sk.sameSource(&b) }); i >= 0 {
			known = base.of[i].docs
		}
		add(b.indexKey, min(known, b.docs), max(known, b.docs))
	}
	return keys, ok
}
