package vfs

import (
	"errors"
	"io"
	"sync/atomic"
)

// ErrLocked is returned for a file that is there and may be good, but cannot be read or made now: its
// key is not to be had. Nobody may take it for a damaged one.
var ErrLocked = errors.New("the encryption key is unavailable")

// SparseFS is a file system whose files are not stored as they are read, so that a mapping is a copy in
// the memory of the process.
type SparseFS interface {
	FS
	// MapSparse is Map of which only what Mapping.Fill was asked for can be read.
	MapSparse(name string) (*Mapping, error)
}

// MapSparse maps a file for somebody who calls Mapping.Fill before he reads.
func MapSparse(fsys FS, name string) (*Mapping, error) {
	if s, ok := fsys.(SparseFS); ok {
		return s.MapSparse(name)
	}
	return fsys.Map(name)
}

// Pager brings the bytes of a sparse mapping into memory. It is safe for concurrent use until Unmap.
// Reading a disk that fails is a fault as with any mapping.
type Pager interface {
	// ReadAt reads the file and takes no memory of the mapping.
	io.ReaderAt
	// Fill makes n bytes from off on readable, until Unmap.
	Fill(off, n int64) error
	// Lacking returns the memory that Fill would take, and Held what it has taken.
	Lacking(off, n int64) int64
	Held() int64
	// Holds tells whether an address lies in the stored file.
	Holds(addr uintptr) bool
}

// Fill makes n bytes of Data from off on readable, if they are not.
func (m *Mapping) Fill(off, n int64) error {
	if m.Pager == nil {
		return nil
	}
	return m.Pager.Fill(off, n)
}

// Reserved is address space beside the heap that takes memory only where it is used.
type Reserved struct {
	Bytes []byte
	taken atomic.Int64
}

// Reserve returns size zeroed bytes, which whoever has them gives back with Free.
func Reserve(size int) (*Reserved, error) {
	b, err := reserve(size)
	return &Reserved{Bytes: b}, err
}

// leastExpected keeps the ranges few that Expect has the kernel treat apart: a process may only have so many.
const leastExpected = 8 << 20

// Expect tells that all of n bytes from off on will be taken. Getting them in huge pages is several times as fast.
func (r *Reserved) Expect(off, n int64) {
	if n >= leastExpected {
		preferHuge(r.Bytes[off:min(off+n, int64(len(r.Bytes)))])
	}
}

// Take tells that n bytes from off on, a multiple of the size of pages, are about to be written for
// the first time.
func (r *Reserved) Take(off, n int64) {
	populate(r.Bytes[off : off+n])
	r.taken.Add(n)
	beside.Add(n)
}

// Taken returns the sum of what Take was told.
func (r *Reserved) Taken() int64 { return r.taken.Load() }

// Free gives the memory back. Nobody may use it any more.
func (r *Reserved) Free() error {
	beside.Add(-r.taken.Swap(0))
	return munmap(r.Bytes)
}
