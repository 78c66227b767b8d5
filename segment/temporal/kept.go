package temporal

import (
	"slices"

	"github.com/alluviumdb/alluvium/segment"
)

// cacheEntry is a cached result with its cache key.
type kept struct {
	of     []asked
	valid  Span
	clip   bool
	answer *answer
	bytes  int64
}

// sourceKey identifies the visible rows of a source in a cache key.
type asked struct {
	place
	mask *segment.Identity
	docs uint32
	seen []Rows // nil: all of docs
}

func (a *asked) alike(b *asked) bool {
	return a.place == b.place && a.mask == b.mask && slices.Equal(a.seen, b.seen)
}

// Limits of each Table's LRU result cache.
const (
	maxKept      = 32
	maxKeptBytes = 64 << 20
)

// cacheKey identifies the query's input. It returns nil if any source is not cacheable.
func (r *resolver) asked() []asked {
	out := make([]asked, len(r.sources))
	for i, s := range r.sources {
		if !s.known || s.masked && s.mask == nil {
			return nil
		}
		out[i] = asked{place: s.place, mask: s.mask, docs: s.docs, seen: s.seen}
	}
	return out
}

// find returns the cached result for the same query and input, or nil.
func (t *Table) find(of []asked, q *Query) *answer {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.kept, func(k *kept) bool {
		return of != nil && k.valid == q.Valid && k.clip == clips(q) &&
			slices.EqualFunc(k.of, of, func(a, b asked) bool { return a.docs == b.docs && a.alike(&b) })
	})
	if i < 0 {
		return nil
	}
	k := t.kept[i]
	t.kept = append(slices.Delete(t.kept, i, i+1), k)
	return k.answer
}

// clips reports whether clipping changes the cached result, which is true only for instant queries.
func clips(q *Query) bool { return q.clips() && q.Valid.instant() }

func (t *Table) keep(of []asked, q *Query, a *answer) {
	if of == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kept = append(t.kept, &kept{of: of, valid: q.Valid, clip: clips(q), answer: a, bytes: a.bytes()})
	held := int64(0)
	for i := len(t.kept) - 1; i >= 0; i-- {
		if held += t.kept[i].bytes; held > maxKeptBytes || len(t.kept)-i > maxKept {
			t.kept = slices.Delete(t.kept, 0, i+1)
			return
		}
	}
}
