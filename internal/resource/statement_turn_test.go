package resource

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestBuildsTakeTurnsWithStatements(t *testing.T) {
	for name, c := range map[string]struct {
		build     Build
		growsTo   int64
		takes     time.Duration
		statement int64 // the bytes that a user asks for twice a second
		wantEnds  []int // the second at which each build ends
	}{
		"displaced":                   {Build{Bytes: 1200, TakesTurns: true}, 0, time.Minute, 500, []int{60, 130, 200}},
		"short builds":                {Build{Bytes: 1200, TakesTurns: true}, 0, 2 * time.Second, 500, []int{2, 6, 10}},
		"seals":                       {Build{Bytes: 1200, Urgent: true}, 0, 2 * time.Second, 500, []int{2, 4, 6}},
		"builds that begin small":     {Build{Bytes: 10, TakesTurns: true}, 1100, time.Minute, 500, []int{60, 130, 200}},
		"statement that fits":         {Build{Bytes: 1200, TakesTurns: true}, 0, time.Minute, 300, []int{60, 120, 180}},
		"statement beyond the pool":   {Build{Bytes: 1200, TakesTurns: true}, 0, time.Minute, 2000, []int{60, 120, 180}},
		"statement beyond the builds": {Build{Bytes: 700, TakesTurns: true}, 0, time.Minute, 1000, []int{60, 120, 180}},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, start := NewPool(1600), time.Now()
			var ends []int
			var wg sync.WaitGroup
			wg.Go(func() {
				for range c.wantEnds {
					_ = p.RunBuild(t.Context(), c.build, func(grow func(int64) error) error {
						err := grow(c.growsTo)
						time.Sleep(c.takes)
						return err
					})
					ends = append(ends, int(time.Since(start).Seconds()))
				}
			})
			time.Sleep(time.Millisecond)
			for range 600 {
				a := p.OpenFor(t.Context(), "analyst", 0, func(error) {})
				_ = a.Reserve(c.statement)
				a.Close()
				time.Sleep(500 * time.Millisecond)
			}
			if wg.Wait(); !slices.Equal(ends, c.wantEnds) {
				t.Errorf("%s: the builds ended at %v, want %v", name, ends, c.wantEnds)
			}
		})
	}
}

func TestRefusalNamesMemoryOfBuilds(t *testing.T) {
	p := NewPool(400 << 20)
	defer p.Hold(nil, 280<<20)()
	other := p.OpenFor(t.Context(), "other", 0, nil)
	if err := other.Reserve(20 << 20); err != nil {
		t.Fatal(err)
	}
	refusal, ok := errors.AsType[*sqlerr.Error](p.OpenFor(t.Context(), "analyst", 0, nil).Reserve(150 << 20))
	if want := "300 MB are in use. Seals, merges and other segment builds need 280 MB."; !ok || refusal.Detail != want {
		t.Errorf("got %#v, want the detail %q", refusal, want)
	}
}

func TestEvictionByBuildStartsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(1600)
		var a *Account
		a = p.OpenFor(t.Context(), "analyst", 0, func(error) { a.Close() })
		if err := a.Reserve(500); err != nil {
			t.Fatal(err)
		}
		_ = p.RunBuild(t.Context(), Build{Bytes: 1200, TakesTurns: true}, func(func(int64) error) error {
			time.Sleep(time.Second)
			return nil
		})
		if !p.BuildsDisplaceStatements() {
			t.Error("the eviction was not attributed to the build")
		}
		for _, next := range []struct {
			build    Build
			wantWait time.Duration
		}{
			{Build{Bytes: 100, TakesTurns: true}, 0},
			{Build{Bytes: 1200}, 0},
			{Build{Bytes: 1200, TakesTurns: true}, time.Second},
			{Build{Bytes: 1200, TakesTurns: true}, 0},
		} {
			start := time.Now()
			_ = p.RunBuild(t.Context(), next.build, func(func(int64) error) error { return nil })
			if waited := time.Since(start); waited != next.wantWait {
				t.Errorf("%+v waited for %v, want %v", next.build, waited, next.wantWait)
			}
		}
		if time.Sleep(maxStatementTurn); p.BuildsDisplaceStatements() {
			t.Error("builds are still urgent")
		}
	})
}
