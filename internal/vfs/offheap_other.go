//go:build !unix

package vfs

// Allocate returns zeroed memory.
func Allocate(size int) ([]byte, error) { return make([]byte, size), nil }

// Free releases memory from Allocate.
func Free([]byte) error { return nil }

// AllocateInFile is like Allocate on this platform.
func AllocateInFile(_ string, size int) ([]byte, error) { return Allocate(size) }

func reserve(size int) ([]byte, error) { return Allocate(size) }
