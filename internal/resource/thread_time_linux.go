package resource

import (
	"time"

	"golang.org/x/sys/unix"
)

// ThreadTime returns the CPU time of the calling thread, to which the goroutine must be locked. Unlike the wall clock,
// it does not advance while other work holds the processor. Tests may replace it.
var ThreadTime = func() time.Duration {
	var r unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_THREAD, &r) // fails only for invalid arguments
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
