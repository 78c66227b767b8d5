package auth

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// attempt logs in once and returns how long it had to wait.
func attempt(t *testing.T, th *Throttle, user, addr string, right bool) time.Duration {
	t.Helper()
	start := time.Now()
	done, err := th.Wait(t.Context(), user, addr)
	if err != nil {
		t.Fatal(err)
	}
	done(right)
	return time.Since(start)
}

func TestThrottleSlowsGuessing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := NewThrottle(nil)
		start := time.Now()
		for range 1000 {
			attempt(t, th, "admin", "10.0.0.1:5", false)
		}
		if took, want := time.Since(start), 900*userPenalty; took < want {
			t.Errorf("1000 wrong passwords took %v, at least %v were expected", took, want)
		}
		if d := attempt(t, th, "admin", "10.0.0.1:7", true); d > time.Second {
			t.Errorf("the correct password from the same address waited %v", d)
		}
		if d := attempt(t, th, "admin", "10.0.0.2:5", true); d != 0 {
			t.Errorf("the correct password from another address waited %v", d)
		}
		time.Sleep(time.Minute)
		if d := attempt(t, th, "admin", "10.0.0.1:5", false); d != 0 {
			t.Errorf("after a minute there is still a wait of %v", d)
		}
	})
}

func TestThrottleSlowsSpraying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := NewThrottle(nil)
		start := time.Now()
		for i := range 10_000 {
			attempt(t, th, fmt.Sprint("user", i), fmt.Sprintf("[2001:db8::%x]:5", i), false)
		}
		if took, want := time.Since(start), 9000*addressPenalty; took < want {
			t.Errorf("10000 names took %v, at least %v were expected", took, want)
		}
		if len(th.debt) > maxThrottleKeys {
			t.Errorf("the throttle retains %d entries", len(th.debt))
		}
	})
}

func TestThrottleIgnoresCorrectPasswords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := NewThrottle(nil)
		attempt(t, th, "app", "10.0.0.1:5", false)
		start := time.Now()
		for range 10_000 {
			attempt(t, th, "app", "10.0.0.1:5", true)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("right passwords waited for %v", took)
		}
	})
}

// A returning user is not throttled by attackers that share the same proxy.
func TestThrottleExemptsReturningUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := NewThrottle(nil)
		attempt(t, th, "grafana", "10.0.0.1:5", true)
		for range 10 { // enough wrong guesses to push the delay past maxThrottleWait
			for i := range 500 {
				go func() {
					if done, err := th.Wait(context.Background(), fmt.Sprint("user", i), "10.0.0.1:5"); err == nil {
						done(false)
					}
				}()
			}
			synctest.Wait()
		}
		if _, err := th.Wait(t.Context(), "ann", "10.0.0.1:5"); !errors.Is(err, ErrTooManyFailures) {
			t.Errorf("a stranger: %v", err)
		}
		if d := attempt(t, th, "grafana", "10.0.0.1:9", true); d != 0 {
			t.Errorf("a returning user waited %v", d)
		}
		time.Sleep(time.Minute) // let the waiting goroutines finish
	})
}

// Concurrent attempts queue, and are rejected once the queue is too long.
func TestThrottleQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := NewThrottle(nil)
		for range 21 {
			attempt(t, th, "admin", "10.0.0.1:5", false)
		}
		answers := make(chan error, 500)
		for range cap(answers) {
			go func() {
				done, err := th.Wait(context.Background(), "admin", "10.0.0.1:5")
				if err == nil {
					done(false)
				}
				answers <- err
			}()
		}
		refused := 0
		for range cap(answers) {
			if err := <-answers; errors.Is(err, ErrTooManyFailures) {
				refused++
			} else if err != nil {
				t.Fatal(err)
			}
		}
		if most := int(maxThrottleWait/userPenalty) + 2; refused < cap(answers)-most {
			t.Errorf("%d attempts were rejected; at most %d may wait", refused, most)
		}
	})
}

// Unauthenticated clients cannot exhaust memory with long names.
func TestThrottleStoresNoNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := NewThrottle(nil)
		before := heap()
		for i := range 100 {
			attempt(t, th, fmt.Sprint(i)+strings.Repeat("x", 1<<20), "10.0.0.1:5", false)
		}
		if after := heap(); len(th.debt) < 50 || after > before+20<<20 {
			t.Errorf("%d debts take %d MB", len(th.debt), (after-before)>>20)
		}
	})
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
