package streams

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// Eight partitions with a backlog share two CPU slots, and a caught-up partition does not wait for
// them.
func TestBacklogsShareCPUSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Stream{table: &Table{BacklogCPU: resource.CPUUsage{Scheduler: resource.NewCPUScheduler(2), Backlog: true}}}
		start := time.Now()
		batch := func() error {
			time.Sleep(time.Second)
			return nil
		}
		read := func(lag int64, want time.Duration) {
			if err := s.NewReader(0).WithCPUSlot(&ingest.RawBatch{Lag: lag}, batch); err != nil || want > 0 && time.Since(start) != want {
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
