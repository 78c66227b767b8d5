package retry

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if ok := Sleep(ctx, time.Second); !ok || time.Since(start) != time.Second {
			t.Errorf("Sleep = %v after %v, want true after 1s", ok, time.Since(start))
		}
		if ok := Sleep(ctx, time.Hour); ok || time.Since(start) != time.Minute {
			t.Errorf("Sleep = %v after %v, want false at the deadline", ok, time.Since(start))
		}
		if err := Wait(ctx, time.Hour); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Wait = %v, want the context's error", err)
		}
	})
}

func TestJitterCoversItsRange(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		seen[Jitter(8)] = true
	}
	if got, want := slices.Sorted(maps.Keys(seen)), []time.Duration{6, 7, 8, 9, 10}; !slices.Equal(got, want) {
		t.Errorf("Jitter(8) returned %v, want %v", got, want)
	}
	if got := Jitter(0); got != 0 {
		t.Errorf("Jitter(0) = %v", got)
	}
}

func TestBackoffDoublesWithoutOverflow(t *testing.T) {
	check := func(b Backoff, first, limit time.Duration) {
		for range 2 {
			want := min(first, limit)
			for n := range 100 {
				if got := b.Next(); got != want {
					t.Fatalf("delay %d from %v to %v = %v, want %v", n, first, limit, got, want)
				}
				want = min(2*want, limit)
			}
			b.Reset()
		}
	}
	check(Backoff{}, 50*time.Millisecond, 5*time.Second)
	for first := time.Duration(1); first < 10; first++ {
		for limit := time.Duration(1); limit < 70; limit++ {
			check(Backoff{Min: first, Max: limit}, first, limit)
		}
	}
}
