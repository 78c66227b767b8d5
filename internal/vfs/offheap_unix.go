//go:build unix

package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// Allocate returns zeroed off-heap memory, which the garbage collector neither scans nor counts.
// The caller must Free it.
func Allocate(size int) ([]byte, error) {
	b, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	offHeap.Add(int64(len(b)))
	return b, err
}

// Free releases memory from Allocate. It must not be used afterward.
func Free(b []byte) error {
	offHeap.Add(-int64(len(b)))
	return unix.Munmap(b)
}

// AllocateInFile maps an unlinked temporary file. It writes the zeros up front, so a full disk
// causes an error now rather than SIGBUS later. The caller must call FreeInFile.
func AllocateInFile(dir string, size int) ([]byte, error) {
	f, err := os.CreateTemp(dir, "memory-*.tmp")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return nil, err
	}
	zeros := make([]byte, min(size, 256<<10))
	for left := size; left > 0; left -= len(zeros) {
		if _, err := f.Write(zeros[:min(left, len(zeros))]); err != nil {
			return nil, err
		}
	}
	b, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err == nil {
		_ = unix.Madvise(b, unix.MADV_RANDOM) // hint to disable readahead
	}
	return b, err
}

func reserve(size int) ([]byte, error) {
	return unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_NORESERVE)
}
