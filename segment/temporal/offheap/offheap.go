// Package offheap provides pointer-free arrays that share a memory budget and spill to mapped files.
// The garbage collector does not track them, so their owner must free them after their last use.
package offheap

import (
	"errors"
	"fmt"
	"sync/atomic"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// ErrAllocation means that memory could not be mapped, usually because the disk is full.
var ErrAllocation = errors.New("could not allocate off-heap memory")

// Memory is an off-heap budget that any number of Allocators share. Arrays beyond the budget are backed
// by unlinked, unencrypted files. It is safe for concurrent use.
type Memory struct {
	// Arena and MinMapped must not change while the Memory is in use.
	Arena  *resource.Arena
	mapped atomic.Int64
	// MinMapped is the size in bytes below which an array stays on the heap, because a process can
	// have only a limited number of mappings. Tests lower it.
	MinMapped int64
}

// NewMemory returns a Memory that uses up to limit bytes of anonymous memory, and then files in dir.
func NewMemory(limit int64, dir string) *Memory {
	return &Memory{Arena: resource.NewArena(limit, dir), MinMapped: 256 << 10}
}

// Usage returns the bytes in anonymous memory and in files. A nil Memory has none.
func (m *Memory) Usage() (anonymous, fileBacked int64) {
	if m == nil {
		return 0, 0
	}
	fileBacked = m.Arena.FileBackedBytes()
	return max(m.mapped.Load()-fileBacked, 0), fileBacked
}

// Allocator allocates the arrays of one owner and counts their bytes. It is safe for concurrent use.
type Allocator struct {
	Memory       *Memory // nil keeps all arrays on the heap
	User         string  // whose share of the disk the files count toward; see resource.Arena.For
	heap, mapped atomic.Int64
}

// Maps reports whether an array of the given size is allocated off-heap.
func (a *Allocator) Maps(bytes int64) bool { return a.Memory != nil && bytes >= a.Memory.MinMapped }

// HeapBytes returns the size of the live arrays on the heap.
func (a *Allocator) HeapBytes() int64 { return a.heap.Load() }

// MappedBytes returns the size of the live arrays in a.Memory.
func (a *Allocator) MappedBytes() int64 { return a.mapped.Load() }

// Allocation is the memory of an array. The zero value holds none.
type Allocation struct {
	owner *Allocator
	bytes int64
	block resource.Block // the off-heap mapping; zero if the array is on the Go heap
}

// Bytes returns the size of the allocation.
func (a *Allocation) Bytes() int64 { return a.bytes }

// HeapBytes returns the size of the allocation, or 0 if it is off-heap.
func (a *Allocation) HeapBytes() int64 {
	if a.block.Bytes != nil {
		return 0
	}
	return a.bytes
}

// Free releases the memory and resets a.
func (a *Allocation) Free() {
	switch {
	case a.block.Bytes != nil:
		a.owner.mapped.Add(-a.bytes)
		a.owner.Memory.mapped.Add(-a.bytes)
		_ = a.block.Free() // munmap fails only for an invalid range
	case a.owner != nil:
		a.owner.heap.Add(-a.bytes)
	}
	*a = Allocation{}
}

// FreeAll frees each allocation of list.
func FreeAll(list []Allocation) {
	for i := range list {
		list[i].Free()
	}
}

// Array is a slice that may be off-heap. T must not contain pointers, Items must not be appended to
// beyond its capacity, and no subslice may be used after Free.
type Array[T any] struct {
	Items []T
	Mem   Allocation
}

// BytesOf returns the size of n items.
func BytesOf[T any](n int) int64 {
	var item T
	return int64(n) * int64(unsafe.Sizeof(item))
}

// NewArray returns n zeroed items, or an error that wraps ErrAllocation.
func NewArray[T any](a *Allocator, n int) (Array[T], error) {
	mem := Allocation{owner: a, bytes: BytesOf[T](n)}
	if !a.Maps(mem.bytes) {
		a.heap.Add(mem.bytes)
		return Array[T]{make([]T, n), mem}, nil
	}
	var err error
	if mem.block, err = a.Memory.Arena.For(a.User).Allocate(int(mem.bytes)); err != nil {
		return Array[T]{}, fmt.Errorf("%w: %w", ErrAllocation, err)
	}
	a.mapped.Add(mem.bytes)
	a.Memory.mapped.Add(mem.bytes)
	return Array[T]{unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(mem.block.Bytes))), n), mem}, nil
}

// Free releases the memory and empties arr.
func (arr *Array[T]) Free() {
	arr.Items = nil
	arr.Mem.Free()
}

// Grow ensures capacity for n more items, which invalidates subslices. On failure arr is unchanged.
func (arr *Array[T]) Grow(a *Allocator, n int) error {
	if n <= cap(arr.Items)-len(arr.Items) {
		return nil
	}
	old, err := arr.Relocate(a, len(arr.Items)+n)
	old.Free()
	return err
}

// Relocate copies the items to a larger allocation for at least n items. It returns the previous
// allocation, which the caller must free.
func (arr *Array[T]) Relocate(a *Allocator, n int) (Allocation, error) {
	next, err := NewArray[T](a, max(n, cap(arr.Items)+cap(arr.Items)/2))
	if err != nil {
		return Allocation{}, err
	}
	old := arr.Mem
	items := next.Items[:len(arr.Items)]
	inSteps(items, func(step []T, at int) { copy(step, arr.Items[at:]) })
	arr.Items, arr.Mem = items, next.Mem
	return old, nil
}

// Clear zeroes the items.
func (arr *Array[T]) Clear() { inSteps(arr.Items, func(step []T, _ int) { clear(step) }) }

// inSteps calls f with consecutive parts of items and their offsets. Go cannot preempt one call of copy or clear, which
// takes many seconds if a large array must be read from disk. The garbage collector would stop the process for that long.
//
// inSteps is not inlined, so that each call of f is a preemption point.
//
//go:noinline
func inSteps[T any](items []T, f func(step []T, at int)) {
	const stepBytes = 256 << 10
	n := int(max(stepBytes/BytesOf[T](1), 1))
	for at := 0; at < len(items); at += n {
		f(items[at:min(at+n, len(items))], at)
	}
}
