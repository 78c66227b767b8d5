package resource

import (
	"strconv"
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

func TestOverloadDelaysTheApplicationThatCausesIt(t *testing.T) {
	// f starts a flood of the given number of subjects during an overload, and then waits as another user.
	f := func(subjects int, other string, longestWait time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			var qs userQueues
			var passed atomic.Int64
			limit, busy := func() int { return 32 }, func() int { return 100 }
			for i := range 500 {
				go func() {
					qs.waitFor(t.Context().Done(), "app:partner:"+strconv.Itoa(i%subjects), limit, busy)
					passed.Add(1)
				}()
			}
			time.Sleep(time.Second)
			start := time.Now()
			qs.waitFor(nil, other, limit, busy)
			if waited := time.Since(start); waited > longestWait || passed.Load() > 10 {
				t.Errorf("%d subjects: %d goroutines of the flood have passed, and %s has waited for %v", subjects, passed.Load(), other, waited)
			}
		})
	}
	f(500, "ann", 2*maxPause)
	f(1, "app:partner:other", 4*maxPause)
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
