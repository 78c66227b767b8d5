package resource

import (
	"fmt"
	"syscall"
)

// A controller that cannot write its Raft log cannot become the leader, so it can serve neither queries nor the
// statements that would free space. Other writers therefore stop before a disk is full, each at its own DiskLevel.
// They do so in every process, because a controller in another process may use the same disk.

// DiskLevel is a class of writes that leave the same amount of space free.
type DiskLevel int

// The levels, in the order in which they stop as a disk fills.
const (
	// DiskTemporary is for spill files and uploads. It stops first, because any user can create spill files.
	DiskTemporary DiskLevel = iota
	// DiskRows is for rows in a deep store that is a directory. It stops before DiskLocal, so that servers can still
	// store what has been committed.
	DiskRows
	// DiskLocal is for the local files of servers and minions, and for key indexes.
	DiskLocal
	// DiskArchive is for the archive of the cluster state and other metadata. The leader deletes a file only
	// after it has archived the state that no longer needs the file.
	DiskArchive
	// DiskLog is for the Raft log.
	DiskLog
)

// diskStep is the least difference between two levels. It is also what DiskLog leaves free: room for two files of the
// Raft log, so that a controller normally stops before a write fails halfway.
const diskStep = 16 << 20

// reserve returns the bytes that writes of this level leave free on a disk of the given size.
func (l DiskLevel) reserve(total uint64) int64 {
	local := int64(min(max(total/16, 3*diskStep), 16*diskStep))
	return [...]int64{DiskTemporary: 3 * local, DiskRows: 2 * local, DiskLocal: local, DiskArchive: 2 * diskStep, DiskLog: diskStep}[l]
}

// CheckDir is like Check for the disk that holds dir.
func (l DiskLevel) CheckDir(dir string, bytes int64) error {
	used, total := DiskBytes(dir)
	return l.Check(used, total, bytes)
}

// Check returns an error that wraps syscall.ENOSPC if a disk has no room for more bytes at this level.
// used and total are the results of DiskBytes. A disk of unknown size always has room.
func (l DiskLevel) Check(used, total uint64, bytes int64) error {
	if reserve := l.reserve(total); total > 0 && int64(total-used)-bytes < reserve {
		return diskFullError{free: int64(total - used), reserve: reserve}
	}
	return nil
}

type diskFullError struct{ free, reserve int64 }

func (e diskFullError) Error() string {
	return fmt.Sprintf("disk is full: %d MiB are available, and %d MiB must stay free", e.free>>20, e.reserve>>20)
}

func (diskFullError) Unwrap() error { return syscall.ENOSPC }
