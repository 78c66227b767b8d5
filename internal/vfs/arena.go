package vfs

import (
	"fmt"
	"sync/atomic"
)

// Arena allocates off-heap memory up to Limit, then falls back to mapping unlinked files. The
// kernel can page out file-backed memory, so excess use is slow rather than fatal. A nil Arena has
// no limit. It is safe for concurrent use.
type Arena struct {
	// Limit is the anonymous memory budget in bytes. Dir holds the overflow files.
	Limit int64
	Dir   string

	anonymous, fileBacked atomic.Int64
}

// Block is a memory region allocated from an Arena.
type Block struct {
	Bytes      []byte
	arena      *Arena
	fileBacked bool
}

// Allocate returns size zeroed bytes. The caller must Free the block.
func (a *Arena) Allocate(size int) (Block, error) {
	if a == nil {
		b, err := Allocate(size)
		return Block{Bytes: b}, err
	}
	if a.anonymous.Add(int64(size)) <= a.Limit {
		b, err := Allocate(size)
		if err != nil {
			a.anonymous.Add(-int64(size))
		}
		return Block{Bytes: b, arena: a}, err
	}
	a.anonymous.Add(-int64(size))
	b, err := allocateInFile(a.Dir, size)
	if err != nil {
		return Block{}, fmt.Errorf("memory limit of %d bytes exceeded, and spilling to a file in %s failed: %w", a.Limit, a.Dir, err)
	}
	a.fileBacked.Add(int64(size))
	return Block{Bytes: b, arena: a, fileBacked: true}, nil
}

// FileBackedBytes returns the number of bytes allocated in files.
func (a *Arena) FileBackedBytes() int64 {
	if a == nil {
		return 0
	}
	return a.fileBacked.Load()
}

// Free releases the block. Its bytes must not be used afterward.
func (b Block) Free() error {
	if b.fileBacked {
		b.arena.fileBacked.Add(-int64(len(b.Bytes)))
		return munmap(b.Bytes)
	}
	if b.arena != nil {
		b.arena.anonymous.Add(-int64(len(b.Bytes)))
	}
	return Free(b.Bytes)
}
