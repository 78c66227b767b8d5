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

func (sb *stringBlock) bytes() int64 { return int64(cap(sb.values.Data) + 4*cap(sb.values.Offsets)) }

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
func (s *PackedStrings) part(i int) (*stringBlock, error) {
	if sb := s.cached[i].Load(); sb != nil {
		if !sb.used.Load() { // avoid dirtying the cache line
			sb.used.Store(true)
		}
		return sb, nil
	}
	sb := &stringBlock{of: s, block: i, values: column.Vector{Type: s.typ}}
	if err := s.unpack(i, &sb.values); err != nil {
		return nil, err
	}
	stringCache.add(sb)
	return sb, nil
}

// add caches a block unless it exceeds an eighth of the cache or is already cached.
func (c *stringBlockCache) add(sb *stringBlock) {
	size := sb.bytes()
	c.mu.Lock()
	defer c.mu.Unlock()
	if size > c.limit/8 || !sb.of.cached[sb.block].CompareAndSwap(nil, sb) {
		return
	}
	c.parts, c.held = append(c.parts, sb), c.held+size
	c.shrink()
}

// shrink evicts blocks until the cache is within its limit. The caller holds mu.
func (c *stringBlockCache) shrink() {
	for c.held > c.limit {
		sb := c.parts[0]
		c.parts[0], c.parts = nil, c.parts[1:]
		if sb.used.Swap(false) {
			c.parts = append(c.parts, sb)
			continue
		}
		sb.of.cached[sb.block].Store(nil)
		c.held -= sb.bytes()
	}
}

// Clear evicts the cached blocks of s. Call it when s is no longer in use.
func (s *PackedStrings) Clear() {
	c := &stringCache
	c.mu.Lock()
	defer c.mu.Unlock()
	rest := c.parts[:0]
	for _, sb := range c.parts {
		if sb.of != s {
			rest = append(rest, sb)
			continue
		}
		s.cached[sb.block].Store(nil)
		c.held -= sb.bytes()
	}
	clear(c.parts[len(rest):])
	c.parts = rest
}
