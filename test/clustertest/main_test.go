//go:build integration

package clustertest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

var long = flag.Bool("long", false, "run the long form of each test, with more faults")

func TestMain(m *testing.M) {
	// The tests mostly wait, so more of them run at a time than a small machine has cores.
	// -parallel on the command line overrides this default.
	flag.Set("test.parallel", "4")
	code := m.Run()
	if err := StopKafka(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// scale returns the size of a test: short by default, full with -long.
func scale[T any](short, full T) T {
	if *long {
		return full
	}
	return short
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		fatalErrors.Store(t, err)
		t.Fatal(err)
	}
}

// recoveryTimeout is how long a cluster may take to recover from a fault.
const recoveryTimeout = 2 * time.Minute

// until polls check until it succeeds, for at most recoveryTimeout. The error of check should
// describe the observed state.
func until(t *testing.T, what string, check func() error) {
	t.Helper()
	untilWithin(t, recoveryTimeout, what, check)
}

// untilWithin is like until, but takes a custom timeout.
func untilWithin(t *testing.T, timeout time.Duration, what string, check func() error) {
	t.Helper()
	testutil.EventuallyWithin(t, timeout, func() error {
		if err := check(); err != nil {
			return fmt.Errorf("waiting until %s: %w", what, err)
		}
		return nil
	})
}

// background runs each function in a goroutine. stop cancels their context and waits for them. A
// cleanup calls stop as well: a goroutine that reported an error after the end of its test would
// crash the binary, and with it the tests that run in parallel.
func background(t *testing.T, funcs ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, f := range funcs {
		wg.Go(func() { f(ctx) })
	}
	stop = func() {
		cancel()
		wg.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// startProducer produces rate records per second until stop is called.
func startProducer(t *testing.T, topic Topic, rate int, ledger *Ledger) (stop func()) {
	return background(t, func(ctx context.Context) {
		if err := Produce(ctx, topic, rate, ledger); err != nil {
			t.Errorf("producing: %v", err)
		}
	})
}
