package testutil

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Bubble runs test in a synctest bubble. Tests call it instead of [synctest.Test].
//
// In Go 1.26, all timers of a bubble share one race detector context, and a timer that is already
// due fires on the thread that sets or reads it. Two threads that do so at once corrupt the context
// and crash the process (see go.dev/issue/78156). Under the race detector, the process therefore
// runs with GOMAXPROCS=1 while any bubble exists. The detector still reports unsynchronized
// accesses, because it tracks happens-before relations rather than simultaneous execution.
func Bubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if RaceEnabled {
		singleProc.acquire()
		defer singleProc.release()
	}
	synctest.Test(t, test) //nolint:forbidigo // This is the wrapper.
}

// procLimit keeps GOMAXPROCS at 1 while it has holders.
type procLimit struct {
	mu       sync.Mutex
	holders  int
	original int
}

var singleProc procLimit

func (l *procLimit) acquire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holders++; l.holders == 1 {
		l.original = runtime.GOMAXPROCS(1)
	}
}

func (l *procLimit) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holders--; l.holders == 0 {
		runtime.GOMAXPROCS(l.original)
	}
}
