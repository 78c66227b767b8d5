package vfs

import "sync/atomic"

var offHeap atomic.Int64

// OffHeapBytes returns the anonymous memory allocated by this package, which the garbage collector
// does not see.
func OffHeapBytes() int64 { return offHeap.Load() }

// FreeInFile releases memory from AllocateInFile. It must not be used afterward.
func FreeInFile(b []byte) error { return munmap(b) }
