package testutil

import (
	"testing"
	"testing/synctest"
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
	synctest.Test(t, func(t *testing.T) {
		// Advance the virtual clock to the real time. It starts in the year 2000, which would put
		// the modification times of real files in the future.
		time.Sleep(time.Until(realNow))
		// The virtual clock stops when the test ends. Advance it first, so that goroutines that are
		// sleeping between retries can exit.
		t.Cleanup(func() { time.Sleep(Timeout) })
		test(t)
	})
}
