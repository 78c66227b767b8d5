package vfs

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// populate gets the pages of b by one call in place of a fault for each.
func populate(b []byte) {
	_ = unix.Madvise(b, unix.MADV_POPULATE_WRITE) // only a hint, which old kernels do not know
}

// preferHuge asks for huge pages for those that lie wholly within b.
func preferHuge(b []byte) {
	const huge = 2 << 20
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) % huge)
	if whole := (len(b) - skip) / huge * huge; whole > 0 {
		_ = unix.Madvise(b[skip:][:whole], unix.MADV_HUGEPAGE) // only a hint
	}
}
