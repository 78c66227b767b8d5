package resource

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestPacingNeedsLongWorkAndAnotherStatement(t *testing.T) {
	pacing.contendedUntil.Store(0)
	defer pacing.contendedUntil.Store(0)
	expect := func(when string, want bool) {
		t.Helper()
		if got := pacing.contendedUntil.Load() > 0; got != want {
			t.Fatalf("%s: pacing enabled = %v", when, got)
		}
	}
	var waiting, long, leaf, short Pacer
	waiting.Start(1)
	long.Start(2)
	waiting.last.Add(-int64(time.Hour))
	waiting.Yield()
	waiting.Yield()
	expect("short work after a long wait", false)

	leaf.Start(2)
	for range 2 * paceGrace / maxPaceCharge {
		long.last.Add(-int64(maxPaceCharge))
		long.Yield()
	}
	expect("long work of the latest statement", false)

	short.Start(3)
	long.Yield()
	expect("long work next to another statement", true)
}

func TestPausesAreBounded(t *testing.T) {
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if awaitCore(func() bool { return false }) {
				t.Error("awaitCore reported a free core")
			}
		})
	}
	wg.Wait()
	if len(pauseQueue) != 0 {
		t.Error("the queue is still held")
	}
}

// TestOverloadPausesLongWork checks that background work pauses when more goroutines are busy than
// there are cores. It also fails if a Go release removes the scheduler metrics that pacing reads.
func TestOverloadPausesLongWork(t *testing.T) {
	defer pacing.contendedUntil.Store(0)
	AllowPacing()
	defer pacing.allowed.Store(false)
	var paused atomic.Bool
	var wg sync.WaitGroup
	for range Cores() + 2 {
		wg.Go(func() {
			for start := time.Now(); !paused.Load() && time.Since(start) < time.Minute; {
				new(Pacer).Start(1)
				if YieldToQueries(); len(pauseQueue) > 0 {
					paused.Store(true)
				}
			}
		})
	}
	if wg.Wait(); !paused.Load() {
		t.Error("no goroutine paused")
	}
}
