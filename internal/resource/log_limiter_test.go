package resource

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestLogLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l LogLimiter
		f := func(ctx context.Context, user string, bytes int, want time.Duration) {
			t.Helper()
			start := time.Now()
			if err := l.Wait(ctx, user, bytes); (err != nil) != (ctx.Err() != nil) || time.Since(start) != want {
				t.Errorf("%s, %d bytes: %v after %v, want %v", user, bytes, err, time.Since(start), want)
			}
		}
		f(t.Context(), "guest", logBurstBytes, 0)
		f(t.Context(), "customer", logBurstBytes, 0)
		f(t.Context(), "guest", logBytesPerSecond, time.Second)

		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		f(canceled, "guest", logBurstBytes, 0)
		l.Charge("guest", logBytesPerSecond)
		f(t.Context(), "guest", logBytesPerSecond, 2*time.Second)

		time.Sleep(time.Hour)
		f(t.Context(), "guest", logBurstBytes+logBytesPerSecond, time.Second)
	})
}
