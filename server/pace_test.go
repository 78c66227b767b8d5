package server

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
)

func TestRateLimiter(t *testing.T) {
	now := time.Unix(1000, 0)
	var p rateLimiter
	f := func(n int, rate float64, want time.Duration) {
		t.Helper()
		p.add(now, n, rate)
		if got := max(p.next.Sub(now), 0); got != want {
			t.Errorf("%d records at %v a second: %v to wait, want %v", n, rate, got, want)
		}
	}
	f(100, 50, 2*time.Second)
	f(50, 50, 3*time.Second)
	now = now.Add(10 * time.Second) // idle time earns no credit
	f(25, 50, 500*time.Millisecond)
	f(1000, 0, 0)
}

// Eight partitions with a backlog share two CPU slots, and a caught-up partition does not wait for
// them.
func TestBacklogsShareCPUSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := &tableRuntime{streamTable: &streamTable{effort: resource.Effort{Turns: resource.NewTurns(2), Backlog: true}}}
		start := time.Now()
		batch := func() error {
			time.Sleep(time.Second)
			return nil
		}
		read := func(lag int64, want time.Duration) {
			c := &consumer{rt: rt}
			if err := c.withCPUSlot(&ingest.RawBatch{Lag: lag}, batch); err != nil || want > 0 && time.Since(start) != want {
				t.Errorf("%d records behind: done after %v, %v", lag, time.Since(start), err)
			}
		}
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() { read(1_000_000, 0) })
		}
		synctest.Wait()
		read(10, time.Second)
		wg.Wait()
		if took := time.Since(start); took != 4*time.Second {
			t.Errorf("eight batches took %v", took)
		}
	})
}
