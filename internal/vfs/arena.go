package vfs

import (
	"fmt"
	"sync/atomic"
)

// Arena gives memory as Allocate does, up to a limit. Beyond it the memory is that of files without a name, of which
// the system keeps as much in memory as it can spare: what lies there gets slower as it grows, but does not end the
// process. A nil Arena has no limit. It is safe for concurrent use.
type Arena struct {
	// Limit is the bytes that may lie in memory alone, Dir the folder for the rest.
	Limit int64
	Dir   string

	held, filed atomic.Int64
}

// Block is memory of an Arena.
type Block struct {
	Bytes []byte
	arena *Arena
	filed bool
}

// Allocate returns size zeroed bytes, which whoever has them gives back with Free.
func (a *Arena) Allocate(size int) (Block, error) {
	if a == nil {
		b, err := Allocate(size)
		return Block{Bytes: b}, err
	}
	if a.held.Add(int64(size)) <= a.Limit {
		b, err := Allocate(size)
		if err != nil {
			a.held.Add(-int64(size))
		}
		return Block{Bytes: b, arena: a}, err
	}
	a.held.Add(-int64(size))
	b, err := allocateInFile(a.Dir, size)
	if err != nil {
		return Block{}, fmt.Errorf("memory limit of %d bytes exceeded, and spilling to a file in %s failed: %w", a.Limit, a.Dir, err)
	}
	a.filed.Add(int64(size))
	return Block{Bytes: b, arena: a, filed: true}, nil
}

// Filed returns the bytes that lie in files.
func (a *Arena) Filed() int64 {
	if a == nil {
		return 0
	}
	return a.filed.Load()
}

// Free gives a block back. Nobody may use its bytes any more.
func (b Block) Free() error {
	if b.filed {
		b.arena.filed.Add(-int64(len(b.Bytes)))
		return munmap(b.Bytes)
	}
	if b.arena != nil {
		b.arena.held.Add(-int64(len(b.Bytes)))
	}
	return Free(b.Bytes)
}
