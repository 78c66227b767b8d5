package testutil

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// failureRecorder records a fatal failure instead of ending the test.
type failureRecorder struct {
	testing.TB
	message string
}

func (r *failureRecorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
}

func TestEventuallyReturnsOnSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		Eventually(t, func() error {
			if calls++; calls < 3 {
				return fmt.Errorf("call %d", calls)
			}
			return nil
		})
		if calls != 3 {
			t.Errorf("check ran %d times, want 3", calls)
		}
	})
}

func TestEventuallyReportsLastState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorder, start, calls := &failureRecorder{TB: t}, time.Now(), 0
		Eventually(recorder, func() error {
			calls++
			return fmt.Errorf("call %d", calls)
		})
		if want := fmt.Sprintf("call %d", calls); !strings.HasSuffix(recorder.message, want) {
			t.Errorf("failure is %q, want it to end in %q", recorder.message, want)
		}
		if waited := time.Since(start); waited < Timeout || waited > Timeout+maxPollInterval {
			t.Errorf("waited %v, want %v", waited, Timeout)
		}
	})
}
