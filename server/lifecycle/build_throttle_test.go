package lifecycle

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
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

func TestSealThatDisplacesStatementsDoesNotYield(t *testing.T) {
	s, _ := newServiceWithTables(t)
	s.env.Memory = resource.NewPool(1600)
	s.env.RunningLeaves.Add(1)
	defer s.env.Memory.Hold(nil, 1200)()
	throttle := s.newBuildThrottle()
	if !throttle.shouldYield() {
		t.Error("the seal does not yield to a query")
	}
	if s.env.Memory.OpenFor(t.Context(), "analyst", 0, nil).Reserve(500) == nil || throttle.shouldYield() {
		t.Error("the seal yields although a statement lacks its memory")
	}
}
