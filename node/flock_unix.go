//go:build unix

package node

import (
	"os"

	"golang.org/x/sys/unix"
)

// flock takes an exclusive lock without blocking. The kernel releases it when the process exits,
// even after a crash.
func flock(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) }
