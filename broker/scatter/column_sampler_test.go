package scatter

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestColumnSampler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newColumnSampler()
		defer c.close()
		var taken atomic.Int64
		request := func(column uint32, rows float64, wantFirst bool, wantTaken int64) {
			t.Helper()
			done := c.refresh(sampledColumn{1, column}, rows, func(ctx context.Context) *plan.Distribution {
				taken.Add(1)
				select {
				case <-ctx.Done():
				case <-time.After(time.Second):
				}
				return &plan.Distribution{}
			})
			synctest.Wait()
			if first := done != nil; first != wantFirst || taken.Load() != wantTaken {
				t.Errorf("first is %v after %d samples, want %v and %d", first, taken.Load(), wantFirst, wantTaken)
			}
		}
		request(1, 100, true, 1)
		request(1, 100, false, 1) // no new sample, because one is already running
		time.Sleep(2 * time.Second)
		request(1, 110, false, 1) // 10% more rows: the cached sample is still fresh
		request(1, 200, false, 2) // twice the rows: resampled without blocking the caller
		request(2, 200, true, 2)  // a second column is queued behind the running sample
		if c.cached(sampledColumn{1, 1}) == nil {
			t.Error("the stale sample is unavailable during its refresh")
		}
		time.Sleep(3 * time.Second)
		if c.cached(sampledColumn{1, 2}) == nil {
			t.Error("the queued sample was not taken")
		}
		time.Sleep(sampleRetention)
		if c.cached(sampledColumn{1, 2}) != nil {
			t.Error("an expired sample is in use")
		}
		request(3, 200, true, 4) // this sample is still running when the test closes the sampler
		request(4, 200, true, 4)
	})
}

// A user can keep creating and dropping wide tables.
func TestColumnSamplesAreBounded(t *testing.T) {
	c := newColumnSampler()
	defer c.close()
	large := &plan.Distribution{Bounds: make([]float64, 1<<17)}
	const tables = 100
	for table := range uint32(tables) {
		<-c.refresh(sampledColumn{table, 1}, 100, func(context.Context) *plan.Distribution { return large })
	}
	if c.cached(sampledColumn{0, 1}) != nil || c.cached(sampledColumn{tables - 1, 1}) == nil {
		t.Error("the newest sample has not displaced the oldest")
	}
}

func TestTieredTableIsNotSampled(t *testing.T) {
	table := &clusterview.Table{Def: &schema.Table{Config: &schema.TableConfig{}}}
	if !canSample(table) {
		t.Error("a plain table is not sampled")
	}
	table.Def.Config.Placement.Tiers = []schema.TierConfig{{Name: "cold", Tag: "hdd"}}
	if canSample(table) {
		t.Error("a table with a cold tier is sampled")
	}
}
