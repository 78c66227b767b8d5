package vfs

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"
)

// ErrLocked is returned when a file's encryption key is unavailable. Callers must not treat the
// file as corrupt.
var ErrLocked = errors.New("the encryption key is unavailable")

// SparseFS is a file system that must decode (for example, decrypt) its files. Its mappings are
// therefore decoded copies in memory, which it can fill one range at a time.
type SparseFS interface {
	FS
	// MapSparse is like Map, but only ranges passed to Mapping.Fill are readable.
	MapSparse(name string) (*Mapping, error)
}

// MapSparse maps a file lazily if fsys supports it. The caller must call Mapping.Fill before
// reading.
func MapSparse(fsys FS, name string) (*Mapping, error) {
	if s, ok := fsys.(SparseFS); ok {
		return s.MapSparse(name)
	}
	return fsys.Map(name)
}

// Pager loads a sparse mapping on demand. It is safe for concurrent use until Unmap. As with any
// mapping, a disk error causes a memory fault.
type Pager interface {
	// ReadAt reads without populating the mapping.
	io.ReaderAt
	// Fill makes n bytes at off readable until Unmap.
	Fill(off, n int64) error
	// MissingBytes returns the bytes that Fill would allocate, and Held the bytes already allocated.
	MissingBytes(off, n int64) int64
	Held() int64
	// Holds reports whether addr is inside the mapping of the stored file.
	Holds(addr uintptr) bool
}

// Fill ensures that Data[off:off+n] is readable.
func (m *Mapping) Fill(off, n int64) error {
	if m.Pager == nil {
		return nil
	}
	return m.Pager.Fill(off, n)
}

// ReadAt implements io.ReaderAt. It needs no Fill, and does not populate a sparse mapping.
func (m *Mapping) ReadAt(p []byte, off int64) (int, error) {
	if m.Pager == nil {
		return bytes.NewReader(m.Data).ReadAt(p, off)
	}
	return m.Pager.ReadAt(p, off)
}

// Reserved is off-heap address space that consumes memory only where it is written.
type Reserved struct {
	Bytes     []byte
	populated atomic.Int64
}

// Reserve returns size zeroed bytes. The caller must Free them.
func Reserve(size int) (*Reserved, error) {
	b, err := reserve(size)
	return &Reserved{Bytes: b}, err
}

// minHugePageRange is the smallest range for which Expect requests huge pages. Each request splits
// the mapping, and the kernel limits the number of mappings per process.
const minHugePageRange = 8 << 20

// Expect hints that n bytes at off will be populated, which is several times faster with huge
// pages.
func (r *Reserved) Expect(off, n int64) {
	if n >= minHugePageRange {
		preferHuge(r.Bytes[off:min(off+n, int64(len(r.Bytes)))])
	}
}

// Populate prefaults n bytes at the page-aligned offset off and adds them to OffHeapBytes. Call it
// before the first write to the range.
func (r *Reserved) Populate(off, n int64) {
	populate(r.Bytes[off : off+n])
	r.populated.Add(n)
	offHeap.Add(n)
}

// Populated returns the total bytes passed to Populate.
func (r *Reserved) Populated() int64 { return r.populated.Load() }

// Free releases the memory. It must not be used afterward.
func (r *Reserved) Free() error {
	offHeap.Add(-r.populated.Swap(0))
	return munmap(r.Bytes)
}
