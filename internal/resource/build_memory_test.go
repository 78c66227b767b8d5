package resource

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestBuildsShareBudget(t *testing.T) {
	type build struct {
		Build
		growsTo int64 // after half of its minute
	}
	plain := func(n int64) build { return build{Build: Build{Bytes: n}} }
	urgent := func(n int64) build { return build{Build: Build{Bytes: n, Urgent: true}} }
	growing := func(n, to int64) build { return build{Build{Bytes: n}, to} }
	// The builds arrive in order. want holds the second at which each ends.
	f := func(name string, want []int, builds ...build) {
		synctest.Test(t, func(t *testing.T) {
			p, start, got := NewPool(1600), time.Now(), make([]int, len(builds))
			var wg sync.WaitGroup
			for i, b := range builds {
				wg.Go(func() {
					err := p.RunBuild(t.Context(), b.Build, func(grow func(int64) error) error {
						time.Sleep(30*time.Second + time.Duration(i))
						if err := grow(b.growsTo); err != nil {
							return err
						}
						time.Sleep(30 * time.Second)
						return nil
					})
					if got[i] = int(time.Since(start).Seconds()); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				})
				synctest.Wait()
			}
			if wg.Wait(); !slices.Equal(got, want) || p.Used() != 0 || !p.builds.TryAcquire(p.buildBudget()) {
				t.Errorf("%s: the builds ended at %v, want %v; %d bytes are left over", name, got, want, p.Used())
			}
		})
	}
	f("within the budget", []int{60, 60, 120}, plain(600), plain(600), plain(200))
	f("beyond the budget", []int{60, 120, 180}, plain(200), plain(5000), plain(200))
	f("small", []int{60, 120, 60}, plain(5000), plain(5000), plain(100))
	f("urgent", []int{60, 120, 60, 120}, plain(1200), plain(1200), urgent(600), urgent(600))
	f("urgent within the budget", []int{60, 60, 60}, urgent(600), urgent(600), urgent(600))
	f("urgent beyond the budget", []int{60, 120}, urgent(5000), urgent(5000))
	f("growth", []int{60, 60}, growing(10, 400), growing(200, 400))
	f("growth beyond the budget", []int{60}, growing(10, 5000))
	f("growth of a small build", []int{60, 120}, plain(1200), growing(10, 400))
	f("competing growth", []int{90, 150}, growing(600, 5000), growing(600, 5000))
}

func TestBuildStopsWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(1600)
		_ = p.RunBuild(t.Context(), Build{Bytes: 1000}, func(func(int64) error) error {
			work := func(grow func(int64) error) error { return grow(1000) }
			for _, n := range []int64{10, 1000} {
				if err := p.RunBuild(t.Context(), Build{Bytes: n, Deadline: time.Now().Add(time.Second)}, work); !errors.Is(err, ErrBuildDeadline) {
					t.Errorf("%d bytes with a deadline: %v", n, err)
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := p.RunBuild(ctx, Build{Bytes: 1000}, work); !errors.Is(err, context.DeadlineExceeded) || p.Used() != 1000 {
				t.Errorf("a canceled build: %v; the pool has %d bytes", err, p.Used())
			}
			return nil
		})
	})
}
