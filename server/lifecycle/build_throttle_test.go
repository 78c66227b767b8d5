package lifecycle

import (
	"testing"
	"testing/synctest"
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
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			bt := buildThrottle{shouldYield: func() bool { return time.Since(start) < c.queries }, since: start}
			for range 100 {
				time.Sleep(c.piece)
				bt.yield()
			}
			if took := time.Since(start); took != c.want {
				t.Errorf("%s: the build took %v, want %v", c.name, took, c.want)
			}
		})
	}
}
