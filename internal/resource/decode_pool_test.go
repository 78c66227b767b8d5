package resource

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Readers that grow their leases step by step, to a total above the pool's size, must all finish
// without exceeding the memory bound or hitting stallTimeout.
func TestDecodePoolBoundsReaders(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const size, step, steps = 100, 30, 5
		p, start := NewDecodePool(size), time.Now()
		var held atomic.Int64
		var readers sync.WaitGroup
		for range 20 {
			readers.Go(func() {
				l := p.NewLease()
				for n := int64(1); n <= steps; n++ {
					if err := l.Grow(t.Context(), n*step); err != nil {
						t.Error(err)
					}
					if total := held.Add(step); total > size+step*steps {
						t.Errorf("the readers hold %d bytes", total)
					}
					time.Sleep(time.Millisecond)
				}
				held.Add(-step * steps)
				l.Release()
			})
		}
		readers.Wait()
		if elapsed := time.Since(start); elapsed > time.Second || p.used != 0 || p.overdrafts != 0 {
			t.Errorf("after %v, %d bytes and %d overdrafts remain", elapsed, p.used, p.overdrafts)
		}
	})
}

func TestDecodePoolSurvivesStalledReader(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		p := NewDecodePool(100)
		if err := p.NewLease().Grow(t.Context(), 500); err != nil {
			t.Fatal(err)
		}
		l := p.NewLease()
		if !l.TryGrow(100) || l.TryGrow(101) {
			t.Error("TryGrow must grant exactly the size of the pool")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.Grow(ctx, 101); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a second overdraft: %v", err)
		}
		start := time.Now()
		if err := l.Grow(t.Context(), 101); err != nil || time.Since(start) != stallTimeout {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

// Small readers that come and go must not keep a large request waiting behind a stalled reader.
func TestDecodePoolDoesNotStarveLargeRequest(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		p := NewDecodePool(100)
		if err := p.NewLease().Grow(t.Context(), 500); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*stallTimeout)
		var small sync.WaitGroup
		defer small.Wait()
		defer cancel()
		small.Go(func() {
			for l := p.NewLease(); ctx.Err() == nil && l.Grow(ctx, 10) == nil; l.Release() {
				time.Sleep(time.Second)
			}
		})
		if err := p.NewLease().Grow(ctx, 200); err != nil {
			t.Error(err)
		}
	})
}
