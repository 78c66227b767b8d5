package lifecycle

import (
	"testing"
	"time"
)

func TestBuildThrottle(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name          string
		piece         time.Duration // duration of each of 100 units of work
		queries, want time.Duration // when the queries stop, and when the build ends
	}{
		{"no queries", 2 * ms, 0, 200 * ms},
		{"always some", 2 * ms, time.Hour, 800 * ms},
		{"some at first", 2 * ms, 80 * ms, 260 * ms},
		{"long pieces", time.Second, time.Hour, 110 * time.Second},
	} {
		var clock time.Duration
		d := buildThrottle{
			shouldYield: func() bool { return clock < c.queries },
			now:         func() time.Time { return time.Time{}.Add(clock) },
			sleep:       func(d time.Duration) { clock += d },
		}
		for range 100 {
			clock += c.piece
			d.yield()
		}
		if clock != c.want {
			t.Errorf("%s: the build took %v, want %v", c.name, clock, c.want)
		}
	}
}
