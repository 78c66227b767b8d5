package resource

import (
	"context"
	"log/slog"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// guardedPool is a pool of 500 MiB in a simulated heap with a limit of 1000 MiB. Ended sessions connect again at once.
type guardedPool struct {
	t      *testing.T
	guard  heapGuard
	cycles uint64
	ended  []string
}

func newGuardedPool(t *testing.T, sessions ...string) *guardedPool {
	t.Cleanup(func() { overLimitNow.Store(false) })
	p := &guardedPool{t: t, guard: heapGuard{pool: NewPool(500 << 20), log: slog.New(slog.DiscardHandler)}}
	for _, user := range sessions {
		p.connect(user)
	}
	p.collect(0, 100)
	return p
}

func (p *guardedPool) connect(user string) {
	var a *Account
	a = p.guard.pool.OpenFor(context.Background(), user, 0, func(error) {
		p.ended = append(p.ended, user)
		a.Close()
		p.connect(user)
	})
}

// collect lets the guard see a collection that leaves the given MiB, and checks whose sessions it ends.
func (p *guardedPool) collect(after time.Duration, live uint64, want ...string) {
	p.t.Helper()
	time.Sleep(after)
	p.ended = nil
	p.cycles++
	p.guard.check(heapState{limit: 1000 << 20, live: live << 20, objects: live << 20, cycles: p.cycles})
	if got := slices.Compact(p.ended); !slices.Equal(got, want) {
		p.t.Fatalf("at %d MiB, ended %v, want %v", live, got, want)
	}
}

// refuse is like collect, after a statement has failed for lack of room.
func (p *guardedPool) refuse(after time.Duration, live uint64, want ...string) {
	p.t.Helper()
	p.guard.pool.heapRefused.Store(true)
	p.collect(after, live, want...)
}

// work is like collect, while a statement of the user computes.
func (p *guardedPool) work(user string, live uint64) {
	p.t.Helper()
	a := p.guard.pool.OpenFor(p.t.Context(), user, 0, nil)
	defer a.Close()
	a.MarkActive()
	p.collect(0, live)
}

func TestSessionGuardActsIfTheHeapKeepsGrowing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newGuardedPool(t, "one", "many", "many", "")
		p.collect(0, 940)
		p.collect(growthGrace/2, 1000) // a peak of running statements
		p.collect(growthGrace, 800)
		p.collect(growthGrace, 940)
		p.collect(time.Hour, 945) // full, but neither growing nor in anybody's way
		p.collect(0, 960)         // another peak
		p.collect(growthGrace/2, 945)
		p.collect(growthGrace/2, 960)
		p.collect(growthGrace/2, 960, "many")
		p.collect(growthGrace, 980, "one") // although the first user has connected again
		p.collect(growthGrace, 1000, "many")
	})
}

func TestSessionGuardFindsWhoCloggedTheHeap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newGuardedPool(t, "leaking", "busy", "busy", "busy")
		for range 3 {
			p.work("leaking", 700)
			p.refuse(time.Hour, 700) // a quarter of the pool is still usable
			p.work("leaking", 800)
			for range 100 {
				p.work("busy", 870)
				p.work("busy", 800)
			}
			p.refuse(cloggedGrace/2, 800)
			p.refuse(cloggedGrace/2, 800, "leaking")
			p.collect(0, 100)
		}
	})
}

func TestSessionGuardLearnsFromAWrongGuess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newGuardedPool(t, "leaking", "busy", "busy")
		p.work("busy", 800)
		p.refuse(cloggedGrace, 800, "busy")
		for range 3 {
			p.refuse(cloggedGrace, 800, "leaking")
			p.collect(0, 100)
			p.work("busy", 800)
		}
		p.collect(0, 100)
		p.collect(2*acquittalTime, 100)
		p.work("busy", 800)
		p.refuse(cloggedGrace, 800, "busy")
	})
}

func TestSessionGuardBacksOffIfNoSessionHoldsTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newGuardedPool(t, "one", "many", "many")
		p.collect(0, 800)
		for doublings := range maxGraceDoublings + 3 {
			grace := cloggedGrace << min(doublings, maxGraceDoublings)
			p.refuse(grace-time.Second, 800)
			p.refuse(time.Second, 800, "many")
			p.refuse(grace, 800, "one")
		}
	})
}

// Charges can be larger than the memory behind them, so they can hide uncharged memory.
func TestSessionGuardIsNotResetByBriefCharges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newGuardedPool(t, "leaking")
		p.collect(0, 850)
		for range 2 {
			p.refuse(2*time.Second, 850)
			release := p.guard.pool.Hold(nil, 200<<20)
			p.collect(time.Second/10, 850)
			release()
		}
		p.refuse(2*time.Second, 850, "leaking")
	})
}

func TestSessionGuardForgetsAClogWhileChargesFillTheHeap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newGuardedPool(t, "busy")
		for range 10 {
			release := p.guard.pool.Hold(nil, 300<<20)
			p.refuse(2*time.Second, 880)
			release() // between a collection and the guard's check
			p.refuse(time.Second, 880)
		}
	})
}

func TestSessionGuardTakesTurnsWhileChargesFillTheHeap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newGuardedPool(t, "one", "many", "many")
		defer p.guard.pool.Hold(nil, 300<<20)()
		p.collect(0, 940)
		p.collect(growthGrace, 960, "many")
		p.collect(growthGrace, 980, "one")
	})
}

// checkHeap forces a collection while the pool already includes the reservation.
func TestWaitingReservationDoesNotHideALeak(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	defer overLimitNow.Store(false)
	synctest.Test(t, func(t *testing.T) {
		guard := heapGuard{pool: NewPool(256 << 20), log: slog.New(slog.DiscardHandler)}
		leaked := make([]byte, 460<<20)
		slow := guard.pool.OpenFor(context.Background(), "slow", 0, func(error) {})
		slow.TryReserve(100 << 20)
		a := guard.pool.OpenFor(t.Context(), "other", 0, nil)
		go a.Reserve(90 << 20) // waits for the memory of slow
		time.Sleep(time.Second)
		guard.check(readHeapState())
		if got := guard.sessions.uncharged; got < uint64(len(leaked)-100<<20) {
			t.Errorf("%d bytes count as uncharged", got)
		}
		time.Sleep(time.Minute)
		runtime.KeepAlive(leaked)
	})
}

func TestStatementsRecoverFromALeakingSession(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	defer overLimitNow.Store(false)
	synctest.Test(t, func(t *testing.T) {
		guard := heapGuard{pool: NewPool(256 << 20), log: slog.New(slog.DiscardHandler)}
		guard.check(collect())
		leaked := make([]byte, 460<<20)
		guard.pool.OpenFor(context.Background(), "leaking", 0, func(error) { leaked = nil })
		query := func() error {
			a := guard.pool.OpenFor(t.Context(), "other", 0, nil)
			defer a.Close()
			return a.Reserve(20 << 20)
		}
		if query() == nil {
			t.Fatalf("a query fits beside %d bytes", len(leaked))
		}
		time.Sleep(cloggedGrace)
		guard.check(readHeapState())
		if err := query(); err != nil {
			t.Error(err)
		}
	})
}
