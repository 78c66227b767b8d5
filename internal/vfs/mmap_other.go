//go:build !unix

package vfs

import (
	"io"
	"os"
)

// mmap falls back to reading the whole file.
func mmap(f *os.File, size int) ([]byte, error) {
	b := make([]byte, size)
	_, err := io.ReadFull(f, b)
	return b, err
}

func munmap([]byte) error { return nil }
