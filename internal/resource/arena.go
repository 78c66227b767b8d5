package resource

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/vfs"
)

// ErrArenaFull means that the files of an Arena's user have filled that user's share of the disk.
var ErrArenaFull = errors.New("the limit on the disk space of key indexes has been reached")

// Arena allocates off-heap memory up to Limit, then falls back to mapping unlinked files. The
// kernel can page out file-backed memory, so excess use is slow rather than fatal. A nil Arena has
// no limit. It is safe for concurrent use.
type Arena struct {
	*arenaState
	user string // "" may take all of Files
}

// arenaState is the state that an Arena shares with the results of For. Set its exported fields before the first use.
type arenaState struct {
	// Limit is the anonymous memory budget in bytes. Dir holds the overflow files.
	Limit int64
	Dir   string
	// Files limits the bytes in Dir.
	Files SharedLimit
	// Encrypted is true if callers must encrypt the data that they store in file-backed blocks. See Block.MustEncrypt.
	Encrypted bool

	anonymous atomic.Int64
}

// NewArena returns an Arena with limit bytes of anonymous memory. Its files can take a third of the disk that holds dir.
func NewArena(limit int64, dir string) *Arena {
	a := &Arena{arenaState: &arenaState{Limit: limit, Dir: dir, Files: SharedLimit{Limit: math.MaxInt64}}}
	if _, total := DiskBytes(dir); total > 0 {
		a.Files.Limit = int64(total / 3)
	}
	return a
}

// For returns the same arena, but charges new files to a user's share. It returns nil if a is nil.
func (a *Arena) For(user string) *Arena {
	if a == nil {
		return nil
	}
	return &Arena{a.arenaState, user}
}

// Block is a memory region allocated from an Arena.
type Block struct {
	Bytes      []byte
	arena      *Arena
	fileBacked bool
}

// Allocate returns size zeroed bytes, or an error that may wrap ErrArenaFull. The caller must Free the block.
func (a *Arena) Allocate(size int) (Block, error) {
	if a == nil {
		b, err := vfs.Allocate(size)
		return Block{Bytes: b}, err
	}
	if a.anonymous.Add(int64(size)) <= a.Limit {
		b, err := vfs.Allocate(size)
		if err != nil {
			a.anonymous.Add(-int64(size))
		}
		return Block{Bytes: b, arena: a}, err
	}
	a.anonymous.Add(-int64(size))
	if !a.Files.Take(a.user, int64(size)) {
		return Block{}, a.fullError()
	}
	b, err := a.allocateInFile(size)
	if err != nil {
		a.Files.Release(a.user, int64(size))
		return Block{}, fmt.Errorf("memory limit of %d bytes exceeded, and spilling to a file in %s failed: %w", a.Limit, a.Dir, err)
	}
	return Block{Bytes: b, arena: a, fileBacked: true}, nil
}

func (a *Arena) allocateInFile(size int) ([]byte, error) {
	// A failure here can ruin an index, so allocations may use space that CheckRoom already reports as full.
	if err := DiskArchive.CheckDir(a.Dir, int64(size)); err != nil {
		return nil, err
	}
	return vfs.AllocateInFile(a.Dir, size)
}

// CheckRoom returns an error that wraps ErrArenaFull if the user's files nearly fill the user's share, or if the arena
// uses files and the disk is full. It lets a caller stop before a step that a failure of Allocate would leave half done.
func (a *Arena) CheckRoom() error {
	if a == nil {
		return nil
	}
	if a.Files.NearlyFull(a.user) {
		return a.fullError()
	}
	if a.Files.Used() > 0 {
		if err := DiskLocal.CheckDir(a.Dir, 0); err != nil {
			return fmt.Errorf("%w: %w", ErrArenaFull, err)
		}
	}
	return nil
}

func (a *Arena) fullError() error {
	return fmt.Errorf("%w (%s, and this table or its owner has used its share of that); add servers, memory or disk space",
		ErrArenaFull, Bytes(a.Files.Limit))
}

// FileBackedBytes returns the number of bytes that all users have allocated in files.
func (a *Arena) FileBackedBytes() int64 {
	if a == nil {
		return 0
	}
	return a.Files.Used()
}

// MustEncrypt reports whether the block's owner must encrypt what it stores in Bytes. The kernel writes a mapped file
// without the help of the encrypting file system.
func (b Block) MustEncrypt() bool { return b.fileBacked && b.arena.Encrypted }

// Free releases the block. Its bytes must not be used afterward.
func (b Block) Free() error {
	if b.fileBacked {
		b.arena.Files.Release(b.arena.user, int64(len(b.Bytes)))
		return vfs.FreeInFile(b.Bytes)
	}
	if b.arena != nil {
		b.arena.anonymous.Add(-int64(len(b.Bytes)))
	}
	return vfs.Free(b.Bytes)
}
