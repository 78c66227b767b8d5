//go:build unix

package resource

import (
	"math"
	"time"

	"golang.org/x/sys/unix"
)

// processorTime returns the process's user and system CPU time.
func processorTime() time.Duration {
	var r unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &r) != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// FileLimit returns how many files the process may have open.
func FileLimit() int64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	return int64(min(limit.Cur, math.MaxInt32))
}

// DiskBytes returns the used and total bytes of the file system of dir, or zeros on error.
func DiskBytes(dir string) (used, total uint64) {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return 0, 0
	}
	size := uint64(s.Bsize)
	return (uint64(s.Blocks) - uint64(s.Bfree)) * size, (uint64(s.Blocks) - uint64(s.Bfree) + uint64(s.Bavail)) * size //nolint:unconvert // the field types differ between systems
}
