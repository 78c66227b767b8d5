package vfs

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// populate prefaults the pages of b with one system call.
func populate(b []byte) {
	_ = unix.Madvise(b, unix.MADV_POPULATE_WRITE) // a hint; old kernels reject it
}

// preferHuge requests huge pages for the aligned part of b.
func preferHuge(b []byte) {
	const huge = 2 << 20
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) % huge)
	if whole := (len(b) - skip) / huge * huge; whole > 0 {
		_ = unix.Madvise(b[skip:][:whole], unix.MADV_HUGEPAGE) // only a hint
	}
}
