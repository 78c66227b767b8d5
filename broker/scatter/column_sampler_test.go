package scatter

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestColumnSampler(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var c columnSampler
		defer c.close()
		var taken atomic.Int64
		request := func(column uint32, rows float64, takes, wantWait time.Duration, wantTaken int64) {
			t.Helper()
			start := time.Now()
			c.refresh(sampledColumn{1, column}, rows, func(ctx context.Context) *plan.Distribution {
				taken.Add(1)
				select {
				case <-ctx.Done():
				case <-time.After(takes):
				}
				return &plan.Distribution{}
			})
			synctest.Wait()
			if waited := time.Since(start); waited != wantWait || taken.Load() != wantTaken {
				t.Errorf("waited %v after %d samples, want %v and %d", waited, taken.Load(), wantWait, wantTaken)
			}
		}
		request(1, 100, time.Millisecond, time.Millisecond, 1)
		request(1, 110, time.Second, 0, 1) // still fresh
		request(1, 200, time.Second, 0, 2) // refreshed in the background
		request(2, 200, time.Second, 0, 2) // one sample at a time
		if c.cached(sampledColumn{1, 1}) == nil {
			t.Error("the stale sample is unavailable during its refresh")
		}
		time.Sleep(2 * time.Second)
		request(2, 200, time.Hour, sampleWait, 3)
	})
}
