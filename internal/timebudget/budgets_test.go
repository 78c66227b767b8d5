package timebudget_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/timebudget"
)

func workFor(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		retry.Sleep(ctx, d)
		return ctx.Err()
	}
}

func TestExhaustedBudgetRefills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b timebudget.Budgets
		f := func(version string, allowance, work time.Duration, want error) {
			t.Helper()
			if err := b.Run(t.Context(), timebudget.Key{Version: version}, allowance, workFor(work)); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		f("a", time.Hour, time.Hour, nil)
		f("a", time.Second, 8*time.Second, nil)
		f("a", time.Second, 8*time.Second, timebudget.ErrExhausted)
		f("a", time.Second, 0, timebudget.ErrExhausted)
		f("b", time.Second, 8*time.Second, nil)
		time.Sleep(4 * time.Minute)
		f("a", time.Second, 8*time.Second, nil)
	})
}

func TestConcurrentWorkSharesTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = 10 * time.Hour
		var b timebudget.Budgets
		var busy atomic.Int64
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(5 * time.Second) {
					start := time.Now()
					_ = b.Run(t.Context(), timebudget.Key{}, time.Second, workFor(time.Hour))
					busy.Add(int64(time.Since(start)))
				}
			})
		}
		wg.Wait()
		if share := float64(busy.Load()) / float64(period); share < 0.04 || share > 0.06 {
			t.Errorf("the work took %.3f cores, want 0.05", share)
		}
	})
}
