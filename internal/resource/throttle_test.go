package resource

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOverloadDelaysTheUserWhoCausesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, flood = 32, 100
		var qs userQueues
		var busy, passed atomic.Int64
		load := func() int { return int(busy.Load()) }
		expect := func(when string, want int64) {
			t.Helper()
			if synctest.Wait(); passed.Load() != want {
				t.Fatalf("%s: %d goroutines have passed, want %d", when, passed.Load(), want)
			}
		}
		start := func(user string, done <-chan struct{}) {
			go func() {
				qs.wait(done, user, func() int { return limit }, load)
				passed.Add(1)
			}()
		}
		busy.Store(limit + 1)
		for range flood {
			start("guest", nil)
		}
		expect("overloaded", 0)
		start("customer", nil)
		expect("another user", 1)

		canceled := make(chan struct{})
		start("guest", canceled)
		close(canceled)
		expect("canceled", 2)

		time.Sleep(maxPause + flood*pausePerWaiter + paceInterval)
		expect("after the longest pause", 3)

		busy.Store(limit)
		time.Sleep(paceInterval)
		expect("no longer overloaded", 2+flood)
		if len(qs.byUser) != 0 {
			t.Errorf("%d queues are left", len(qs.byUser))
		}
	})
}

func TestLongExpeditedWorkLowersTheOverloadLimit(t *testing.T) {
	defer pacing.allowed.Store(pacing.allowed.Swap(true))
	synctest.Test(t, func(t *testing.T) {
		expect := func(when string, want bool) {
			t.Helper()
			if synctest.Wait(); overloaded(overloadPerCore*Cores()) != want {
				t.Errorf("%s: overloaded is %v", when, !want)
			}
		}
		Expedite()()
		time.Sleep(expediteAfter)
		expect("after short work", false)
		first, second := Expedite(), Expedite()
		expect("at first", false)
		time.Sleep(expediteAfter)
		expect("during long work", true)
		first()
		expect("while other work continues", true)
		second()
		expect("afterwards", false)
	})
}
