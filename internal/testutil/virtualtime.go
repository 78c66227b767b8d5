package testutil

import (
	"testing"
	"time"
)

// VirtualTime runs test in a synctest bubble, in parallel with other tests. Timers and sleeps cost
// no wall time, and no timeout expires because the machine is slow: the clock advances only while
// every goroutine of the test is blocked.
//
// The test must use package memnet instead of sockets. The clock also stands still while a
// goroutine spins or waits for a sync.Mutex, so a test that does either across a sleep hangs. A
// sleep lets all other goroutines finish their work, so tests of races belong on the real clock.
func VirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	t.Parallel()
	realNow := time.Now()
	Bubble(t, func(t *testing.T) {
		// A bubble starts in the year 2000, which would put file modification times in the future.
		time.Sleep(time.Until(realNow))
		// The clock stops when the test ends. Let goroutines that are in a backoff exit first.
		t.Cleanup(func() { time.Sleep(Timeout) })
		test(t)
	})
}
