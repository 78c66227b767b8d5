// Package testutil provides helpers for the tests of every package: skipping or scaling slow tests,
// waiting for a condition, and running in virtual time. CONTRIBUTING.md describes the test tiers.
//
// The package must have few dependencies, because it is linked into most test binaries.
package testutil

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
)

// Slow skips the test in `make test`, which passes -short. `make test-all` runs it.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow test: run `make test-all`")
	}
}

// SlowUnlessRace is like Slow, but does not skip the test under the race detector. Use it for tests
// that provoke races, which `make race` must run even though it passes -short.
func SlowUnlessRace(t testing.TB) {
	t.Helper()
	if !RaceEnabled {
		Slow(t)
	}
}

// Scale returns short in `make test` and full in every other run. Randomized tests use it for
// their number of seeds or iterations, so that the fast tier still runs each of them.
func Scale[T any](short, full T) T {
	if testing.Short() {
		return short
	}
	return full
}

// Timeout is how long a test waits for something that must happen. It only bounds a test that is
// about to fail, so it is long enough for a heavily loaded machine.
const Timeout = time.Minute

const (
	minPollInterval = time.Millisecond
	maxPollInterval = 50 * time.Millisecond
)

// Eventually polls check until it returns nil. After Timeout it fails the test with the last error,
// which should describe the observed state, for example "3 of 4 segments are durable".
//
// Prefer a channel or synctest.Wait where the code under test allows it. Eventually is for state
// behind a socket or in another process. Inside a synctest bubble it runs on the virtual clock.
// It must be called from the goroutine that runs the test.
func Eventually(t testing.TB, check func() error) {
	t.Helper()
	EventuallyWithin(t, Timeout, check)
}

// EventuallyWithin is like Eventually with a custom timeout. Use it only if the deadline is part of
// the behavior under test.
func EventuallyWithin(t testing.TB, timeout time.Duration, check func() error) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	backoff := retry.Backoff{Min: minPollInterval, Max: maxPollInterval}
	for {
		err := check()
		if err == nil {
			return
		}
		if !time.Now().Before(deadline) {
			t.Fatalf("timed out after %v: %v", timeout, err)
			return
		}
		time.Sleep(backoff.Next())
	}
}

// NeverStop is the stop function for work that a test does not cancel.
func NeverStop() error { return nil }
