package temporal

import (
	"slices"

	"github.com/alluviumdb/alluvium/segment"
)

// cacheEntry is a cached result with its cache key.
type cacheEntry struct {
	of     []sourceKey
	valid  Span
	clip   bool
	result *result
	bytes  int64
}

// sourceKey identifies the visible rows of a source in a cache key.
type sourceKey struct {
	indexKey
	mask *segment.Identity
	docs uint32
	seen []Rows // visible sequence ranges; nil if all documents are visible
}

func (sk *sourceKey) sameSource(b *sourceKey) bool {
	return sk.indexKey == b.indexKey && sk.mask == b.mask && slices.Equal(sk.seen, b.seen)
}

// Limits of each Table's LRU result cache.
const (
	maxCachedResults = 32
	maxCachedBytes   = 64 << 20
)

// cacheKey identifies the query's input. It returns nil if any source is not cacheable.
func (r *resolver) cacheKey() []sourceKey {
	out := make([]sourceKey, len(r.sources))
	for i, s := range r.sources {
		if !s.cacheable || s.masked && s.mask == nil {
			return nil
		}
		out[i] = sourceKey{indexKey: s.indexKey, mask: s.mask, docs: s.docs, seen: s.seen}
	}
	return out
}

// find returns the cached result for the same query and input, or nil.
func (t *Table) find(of []sourceKey, q *Query) *result {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.results, func(k *cacheEntry) bool {
		return of != nil && k.valid == q.Valid && k.clip == clips(q) &&
			slices.EqualFunc(k.of, of, func(sk, b sourceKey) bool { return sk.docs == b.docs && sk.sameSource(&b) })
	})
	if i < 0 {
		return nil
	}
	k := t.results[i]
	t.results = append(slices.Delete(t.results, i, i+1), k)
	return k.result
}

// clips reports whether q needs a cached result whose valid-time intervals are trimmed to their
// visible parts. Only queries for a single instant have distinct trimmed and untrimmed results.
func clips(q *Query) bool { return q.clips() && q.Valid.instant() }

func (t *Table) cacheResult(of []sourceKey, q *Query, res *result) {
	if of == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.results = append(t.results, &cacheEntry{of: of, valid: q.Valid, clip: clips(q), result: res, bytes: res.bytes()})
	held := int64(0)
	for i := len(t.results) - 1; i >= 0; i-- {
		if held += t.results[i].bytes; held > maxCachedBytes || len(t.results)-i > maxCachedResults {
			t.results = slices.Delete(t.results, 0, i+1)
			return
		}
	}
}
