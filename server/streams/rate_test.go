package streams_test

import (
	"math"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/server/streams"
)

// A new meter reports the true rate immediately.
func TestRateMeterBegins(t *testing.T) {
	var r streams.RateMeter
	now := time.Unix(0, 0)
	if r.PerSecond(now) != 0 {
		t.Error("there is a rate before anything was counted")
	}
	r.Add(now, 0)
	for range 3 {
		now = now.Add(time.Second)
		r.Add(now, 100)
		if got := r.PerSecond(now); math.Abs(got-100) > 1e-6 {
			t.Errorf("%v rows a second, want 100", got)
		}
	}
}

func TestRateLimiter(t *testing.T) {
	now := time.Unix(1000, 0)
	var l streams.RateLimiter
	f := func(n int, rate float64, want time.Duration) {
		t.Helper()
		l.Add(now, n, rate)
		if got := max(l.Next.Sub(now), 0); got != want {
			t.Errorf("%d records at %v a second: %v to wait, want %v", n, rate, got, want)
		}
	}
	f(100, 50, 2*time.Second)
	f(50, 50, 3*time.Second)
	now = now.Add(10 * time.Second) // idle time earns no credit
	f(25, 50, 500*time.Millisecond)
	f(1000, 0, 0)
}

func TestRateMeter(t *testing.T) {
	var r streams.RateMeter
	now := time.Unix(1000, 0)
	for range 600 {
		r.Add(now, 50)
		now = now.Add(100 * time.Millisecond)
	}
	if got := r.PerSecond(now); got < 450 || got > 520 {
		t.Errorf("%.0f rows/s, want about 500", got)
	}
	if got := r.PerSecond(now.Add(time.Minute)); got > 5 {
		t.Errorf("%.0f rows/s a minute after the last row", got)
	}
}
