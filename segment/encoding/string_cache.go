package encoding

import (
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
)

// stringBlock is an immutable decompressed block. It stays valid after eviction.
type stringBlock struct {
	values column.Vector
	of     *PackedStrings
	block  int
	used   atomic.Bool // CLOCK reference bit
}

func (p *stringBlock) bytes() int64 { return int64(cap(p.values.Data) + 4*cap(p.values.Offsets)) }

// stringBlockCache caches decompressed blocks with CLOCK (second-chance) eviction. Hits take no
// lock.
type stringBlockCache struct {
	mu          sync.Mutex
	limit, held int64
	parts       []*stringBlock // in eviction order
}

// stringCache is shared by all dictionaries in the process.
var stringCache = stringBlockCache{limit: 256 << 20}

// SetStringCacheLimit sets the size of the process-wide cache of decompressed dictionary blocks.
func SetStringCacheLimit(bytes int64) {
	stringCache.mu.Lock()
	defer stringCache.mu.Unlock()
	stringCache.limit = max(bytes, 0)
	stringCache.shrink()
}

// StringCacheUsage returns the number and size of the cached dictionary blocks.
func StringCacheUsage() (blocks int, bytes int64) {
	stringCache.mu.Lock()
	defer stringCache.mu.Unlock()
	return len(stringCache.parts), stringCache.held
}

// part returns the decompressed block i, from the cache if possible.
func (x *PackedStrings) part(i int) (*stringBlock, error) {
	if p := x.cached[i].Load(); p != nil {
		if !p.used.Load() { // avoid dirtying the cache line
			p.used.Store(true)
		}
		return p, nil
	}
	p := &stringBlock{of: x, block: i, values: column.Vector{Type: x.typ}}
	if err := x.unpack(i, &p.values); err != nil {
		return nil, err
	}
	stringCache.add(p)
	return p, nil
}

// add caches a block unless it exceeds an eighth of the cache or is already cached.
func (r *stringBlockCache) add(p *stringBlock) {
	size := p.bytes()
	r.mu.Lock()
	defer r.mu.Unlock()
	if size > r.limit/8 || !p.of.cached[p.block].CompareAndSwap(nil, p) {
		return
	}
	r.parts, r.held = append(r.parts, p), r.held+size
	r.shrink()
}

// shrink evicts blocks until the cache is within its limit. The caller holds mu.
func (r *stringBlockCache) shrink() {
	for r.held > r.limit {
		p := r.parts[0]
		r.parts[0], r.parts = nil, r.parts[1:]
		if p.used.Swap(false) {
			r.parts = append(r.parts, p)
			continue
		}
		p.of.cached[p.block].Store(nil)
		r.held -= p.bytes()
	}
}

// Clear evicts the cached blocks of x. Call it when x is no longer in use.
func (x *PackedStrings) Clear() {
	r := &stringCache
	r.mu.Lock()
	defer r.mu.Unlock()
	rest := r.parts[:0]
	for _, p := range r.parts {
		if p.of != x {
			rest = append(rest, p)
			continue
		}
		x.cached[p.block].Store(nil)
		r.held -= p.bytes()
	}
	clear(r.parts[len(rest):])
	r.parts = rest
}
