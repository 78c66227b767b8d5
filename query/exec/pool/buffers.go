package pool

import (
	"math/bits"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
)

// BufferPool recycles buffers across queries in power-of-two size classes. It is safe for
// concurrent use.
type BufferPool struct {
	words [32]sync.Pool // *[]uint64 buffers, indexed by size class
	ids   [32]sync.Pool // *[]uint32 buffers, indexed by size class
}

// Buffers tracks the buffers that one leaf has borrowed. Emitted data must not alias them. The zero
// value allocates without pooling. It is safe for concurrent use.
type Buffers struct {
	Pool *BufferPool

	mu    sync.Mutex
	words []*[]uint64
	ids   []*[]uint32
}

// maxPooled is the largest pooled length. Larger buffers are rare, and rounding them up wastes too
// much memory.
const maxPooled = 1 << 22

// sizeClass returns the power-of-two size class for a buffer of n > 0 elements.
func sizeClass(n int) int { return bits.Len(uint(n - 1)) }

// borrow takes a buffer of n elements from the pool of its size class. The contents are undefined.
func borrow[T any](classes *[32]sync.Pool, n int) *[]T {
	class := sizeClass(n)
	p, ok := classes[class].Get().(*[]T)
	if !ok {
		s := make([]T, 1<<class)
		p = &s
	}
	return p
}

// Uint64s borrows a buffer of n elements. The contents are undefined.
func (b *Buffers) Uint64s(n int) []uint64 {
	if b == nil || b.Pool == nil || n == 0 || n > maxPooled {
		return make([]uint64, n)
	}
	p := borrow[uint64](&b.Pool.words, n)
	b.mu.Lock()
	b.words = append(b.words, p)
	b.mu.Unlock()
	return (*p)[:n]
}

// Bitmap returns an empty bitmap for n bits.
func (b *Buffers) Bitmap(n int) column.Bitmap {
	s := b.Uint64s(column.Words(n))
	clear(s)
	return s
}

// Uint32s borrows a buffer of n elements, for example for dictionary IDs or group indexes. The
// contents are undefined.
func (b *Buffers) Uint32s(n int) []uint32 {
	if b == nil || b.Pool == nil || n == 0 || n > maxPooled {
		return make([]uint32, n)
	}
	p := borrow[uint32](&b.Pool.ids, n)
	b.mu.Lock()
	b.ids = append(b.ids, p)
	b.mu.Unlock()
	return (*p)[:n]
}

// Release returns all buffers to the pool. They must not be used afterwards.
func (b *Buffers) Release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.words {
		b.Pool.words[sizeClass(len(*p))].Put(p)
	}
	for _, p := range b.ids {
		b.Pool.ids[sizeClass(len(*p))].Put(p)
	}
	b.words, b.ids = nil, nil
}
