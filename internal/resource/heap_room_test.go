package resource

import (
	"cmp"
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"weak"
)

func TestLargeReservationWaitsForGarbage(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	runtime.GC()
	garbage := weak.Make(new([256 << 20]byte))
	account := NewPool(256<<20).Open(context.Background(), 0, nil)
	defer account.Close()
	if err := account.Reserve(2 << 20); err != nil || garbage.Value() == nil {
		t.Fatalf("a reservation that fits forced a collection (error: %v)", err)
	}
	if err := account.Reserve(220 << 20); err != nil || garbage.Value() != nil {
		t.Errorf("the garbage and the reservation together exceed the limit (error: %v)", err)
	}
}

func TestFullHeapRejectsHeavyUsers(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	uncharged, pool := new([460 << 20]byte), NewPool(256<<20)
	heavy, light := pool.OpenFor(context.Background(), "heavy", 0, nil), pool.OpenFor(context.Background(), "light", 0, nil)
	if err := heavy.Reserve(20 << 20); err == nil || pool.Used() != 0 {
		t.Errorf("got %v and %d reserved bytes, want an error and none", err, pool.Used())
	}
	if err := light.Reserve(1 << 20); err != nil {
		t.Errorf("a light user: %v", err)
	}
	runtime.KeepAlive(uncharged)
	if err := heavy.Reserve(20 << 20); err != nil {
		t.Errorf("after the memory became garbage: %v", err)
	}
}

func TestFullHeapEndsLongStatementOfLightUser(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	uncharged, pool := new([460 << 20]byte), NewPool(256<<20)
	scope, cancel := pool.WithScope(t.Context(), "light")
	defer cancel()
	for name, c := range map[string]struct {
		account *Account
		wantMiB int
	}{
		"statement": {pool.OpenFor(t.Context(), "light", 0, nil), 16},
		"session":   {pool.OpenFor(context.Background(), "light", 0, nil), 100},
		"scope":     {OpenScoped(scope, 0), 100},
	} {
		taken := 0
		for taken < 100 && c.account.Check(1<<20) == nil {
			taken++
		}
		if taken != c.wantMiB {
			t.Errorf("%s: took %d MiB, want %d", name, taken, c.wantMiB)
		}
	}
	runtime.KeepAlive(uncharged)
}

func TestReservationMustFitBesideLiveObjects(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	uncharged, account := new([400 << 20]byte), NewPool(256<<20).OpenFor(context.Background(), "user", 0, nil)
	if account.Reserve(200<<20) == nil {
		t.Error("the live objects and the reservation together exceed the limit")
	}
	runtime.KeepAlive(uncharged)
}

func TestUnabortableAllocationWaitsForGarbage(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	runtime.GC()
	garbage := weak.Make(new([256 << 20]byte))
	if CheckUncharged(300 << 20); garbage.Value() != nil {
		t.Error("the garbage and the allocation together exceed the limit")
	}
}

func TestSmallAllocationsWaitBeyondTheLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(128 << 20))
	defer overLimitNow.Store(false)
	pool := NewPool(256 << 20)
	for name, allocate := range map[string]func(){
		"charged":   func() { _ = pool.Open(context.Background(), 0, nil).Reserve(1000) },
		"uncharged": func() { CheckUncharged(100_000) },
	} {
		live := new([256 << 20]byte)
		(&heapGuard{pool: pool}).check(readHeapState())
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		allocate()
		if runtime.ReadMemStats(&after); after.NumForcedGC == before.NumForcedGC {
			t.Errorf("%s: the allocation did not wait for a collection", name)
		}
		runtime.KeepAlive(live)
	}
}

func TestFragmentedHeapIsFullSooner(t *testing.T) {
	if (heapState{limit: 920, mapped: 900, free: 20, objects: 790, live: 790}).hasRoom(1) {
		t.Error("a statement may allocate although the collector runs without a pause")
	}
}

func TestManySmallArraysAreRefusedBeyondTheLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(128 << 20))
	defer overLimitNow.Store(false)
	guard := heapGuard{pool: NewPool(64 << 20)}
	var columns [][]byte
	err := Abortable(func() error {
		for range 200 {
			columns = append(columns, Make[byte](1<<20))
			guard.check(readHeapState())
		}
		return nil
	})
	if err == nil || len(columns) < 100 || len(columns) > 140 {
		t.Errorf("allocated %d MiB of 128 (error: %v)", len(columns), err)
	}
}

func TestFullHeapEvictsHeavyUser(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	for name, c := range map[string]struct {
		accounts, charge int64
		ctx              context.Context
		wantEvicted      bool
	}{
		"small session":     {accounts: 1, charge: 30 << 20},
		"large session":     {accounts: 1, charge: 60 << 20, wantEvicted: true},
		"running statement": {accounts: 1, charge: 60 << 20, ctx: t.Context(), wantEvicted: true},
		"many statements":   {accounts: 20, charge: 5 << 20, ctx: t.Context(), wantEvicted: true},
	} {
		pool, held := NewPool(256<<20), make([][]byte, c.accounts)
		for i := range held {
			var account *Account
			account = pool.OpenFor(cmp.Or(c.ctx, context.Background()), "holder", 0, func(error) { held[i] = nil; account.Close() })
			if !account.TryReserve(c.charge) {
				t.Fatal("the pool is exhausted")
			}
		}
		runtime.GC()
		for i := range held {
			held[i] = make([]byte, 460<<20/c.accounts)
		}
		err := pool.OpenFor(context.Background(), "other", 0, nil).Reserve(20 << 20)
		if evicted := slices.ContainsFunc(held, func(b []byte) bool { return b == nil }); evicted != c.wantEvicted || evicted != (err == nil) {
			t.Errorf("%s: evicted is %v, and the other user got the error %v", name, evicted, err)
		}
	}
}
