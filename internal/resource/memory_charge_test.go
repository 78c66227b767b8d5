package resource

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const chargeSize = 4 * garbageAllowance

func mustCharge(t *testing.T, a *Account, g Growth) *Charge {
	t.Helper()
	c, err := a.Charge(nil, g)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestChargeLastsWhileReachable(t *testing.T) {
	f := func(a *Account) {
		t.Helper()
		defer a.Close()
		held := mustCharge(t, a, Growth{Added: chargeSize})
		if _, err := a.Charge(nil, Growth{Added: chargeSize}); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("a second charge: %v", err)
		}
		if err := a.Reserve(chargeSize); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("a reservation: %v", err)
		}
		if a.UnderPressure(0) || a.Used() != chargeSize {
			t.Errorf("under pressure: %v, %d bytes used", a.UnderPressure(0), a.Used())
		}
		runtime.KeepAlive(held)
		mustCharge(t, a, Growth{Added: chargeSize})
		if err := a.Reserve(chargeSize); err != nil {
			t.Errorf("a reservation beside garbage: %v", err)
		}
	}
	f(NewAccount(chargeSize))
	p := NewPool(chargeSize)
	f(p.Open(context.Background(), 0, func(err error) { t.Errorf("canceled: %v", err) }))
	if p.Used() != 0 || p.charged.Load() != 0 {
		t.Errorf("the pool keeps %d bytes, %d of them charged", p.Used(), p.charged.Load())
	}
}

// One worker's search for garbage must not keep that garbage alive in the collection that another
// worker has forced.
func TestConcurrentGarbageIsNotCharged(t *testing.T) {
	const workers, size = 4, garbageAllowance / 8
	// A worker holds at most the charge that it has just received and the one that it is requesting.
	const limit = 2 * workers * size
	for _, a := range []*Account{NewAccount(limit), NewPool(limit).Open(context.Background(), 0, func(error) {})} {
		var wg sync.WaitGroup
		for range workers {
			wg.Go(func() {
				for range 40 {
					if _, err := a.Charge(nil, Growth{Added: size}); err != nil {
						t.Errorf("in a pool: %t: %v", a.pool != nil, err)
						return
					}
				}
			})
		}
		wg.Wait()
	}
}

func TestReserveEndsProvisionalCharges(t *testing.T) {
	a := NewAccount(0)
	lasting, provisional := mustCharge(t, a, Growth{Added: 1, Copied: 1000}), mustCharge(t, a, Growth{Added: 10, Provisional: true})
	if err := a.Reserve(100); err != nil || a.Used() != 101 || a.Peak() != 1001 {
		t.Errorf("%d bytes used, peak %d, %v", a.Used(), a.Peak(), err)
	}
	runtime.KeepAlive(lasting)
	runtime.KeepAlive(provisional)
}

func TestClosedAccountChargesNothing(t *testing.T) {
	p := NewPool(100)
	a := p.Open(context.Background(), 0, func(error) {})
	a.Close()
	if _, err := a.Charge(nil, Growth{Added: 1000}); err != nil || p.Used() != 0 {
		t.Errorf("%d bytes used, %v", p.Used(), err)
	}
}

func TestLightUserDoesNotWaitForAnExhaustedPool(t *testing.T) {
	pool, canceled := NewPool(128<<20), false
	var heavy *Account
	heavy = pool.OpenFor(context.Background(), "heavy", 0, func(error) { canceled = true; heavy.Close() })
	light := pool.OpenFor(context.Background(), "light", 0, nil)
	if err := errors.Join(heavy.Reserve(128<<20), light.Reserve(1<<20)); err != nil || canceled {
		t.Fatalf("a small reservation: got %v, canceled %t", err, canceled)
	}
	if err := light.Reserve(1); err != nil || !canceled {
		t.Errorf("beyond the overdraft: got %v, canceled %t", err, canceled)
	}
}

func TestLightUserDoesNotWaitForASearchForGarbage(t *testing.T) {
	const size = 128 << 20
	pool := NewPool(size)
	heavy, light := pool.OpenFor(context.Background(), "heavy", 0, func(error) {}), pool.OpenFor(context.Background(), "light", 0, nil)
	charge, err := heavy.Charge(nil, Growth{Added: size})
	if err != nil {
		t.Fatal(err)
	}
	defer runtime.KeepAlive(charge)
	heavy.charges.mu.Lock() // holds up the search
	var search sync.WaitGroup
	search.Go(func() { pool.takeFromGarbage(heavy, size/2) })
	for pool.Used()+pool.claimed.Load() == size {
		runtime.Gosched()
	}
	if !pool.overdraw(light, 1<<10) {
		t.Error("memory that another user has only asked for exhausts the overdraft")
	}
	heavy.charges.mu.Unlock()
	search.Wait()
}
