//go:build unix

package resource

import (
	"time"

	"golang.org/x/sys/unix"
)

// processorTime is what the process has computed since its start.
func processorTime() time.Duration {
	var r unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &r) != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// DiskBytes returns how large the file system of a folder is and how much of it is
// used, zeros where the system does not tell.
func DiskBytes(dir string) (used, total uint64) {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return 0, 0
	}
	size := uint64(s.Bsize)
	return (uint64(s.Blocks) - uint64(s.Bfree)) * size, (uint64(s.Blocks) - uint64(s.Bfree) + uint64(s.Bavail)) * size //nolint:unconvert // the field types differ between systems
}
