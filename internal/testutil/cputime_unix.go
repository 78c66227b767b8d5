//go:build unix

package testutil

import (
	"syscall"
	"time"
)

// CPUTime returns the user and system time that the process has used so far. Unlike the wall clock
// it does not advance while other processes hold the CPU, so a bound on it holds on a loaded
// machine. It covers all goroutines: a test that asserts on it must not call t.Parallel.
func CPUTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err) // only for invalid arguments
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
