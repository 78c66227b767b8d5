package resource

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func subject(i int) string { return "app:partner:" + strconv.Itoa(i) }

func TestApplicationGetsOneShareOfALimit(t *testing.T) {
	limit := SharedLimit{Limit: 1600}
	taken := map[string]int64{}
	for i := range 100 {
		for limit.Take(subject(i), 1) {
			taken[subject(i)]++
		}
	}
	if limit.Used() != 1200 || taken[subject(0)] != 900 || taken[subject(1)] != 225 {
		t.Errorf("the application took %d of 1600: %v", limit.Used(), taken)
	}
	if !limit.Take("app:other:1", 200) || !limit.Take("ann", 150) {
		t.Error("the application has left nothing for other users")
	}
	taken["app:other:1"], taken["ann"] = 200, 150
	for user, n := range taken {
		limit.Release(user, n)
	}
	if limit.Used() != 0 || len(limit.byUser) != 0 {
		t.Errorf("after all releases, %d units are in use: %v", limit.Used(), limit.byUser)
	}
}

func TestPoolEvictsSubjectsOfTheLargestApplication(t *testing.T) {
	pool := NewPool(1000 << 10)
	var evicted []string
	open := func(user string, kib int64) *Account {
		var a *Account
		a = pool.OpenFor(t.Context(), user, 0, func(error) { evicted = append(evicted, user); a.Close() })
		if err := a.Reserve(kib << 10); err != nil {
			t.Fatalf("%s: %v", user, err)
		}
		return a
	}
	accounts := []*Account{open(subject(0), 100)}
	for i := 1; i <= 80; i++ {
		accounts = append(accounts, open(subject(i), 10))
	}
	// Ann needs more than any subject holds, but less than the application does.
	accounts = append(accounts, open("ann", 200))
	if len(evicted) != 1 || evicted[0] != subject(0) {
		t.Errorf("evicted %v, want only the largest subject", evicted)
	}
	for _, a := range accounts {
		a.Close()
	}
	if len(pool.byApplication) != 0 {
		t.Errorf("the pool still has the applications %v", pool.byApplication)
	}
}

func TestSubjectsLeavePartOfTheOverdraft(t *testing.T) {
	pool := NewPool(1 << 20)
	for i := 0; pool.OpenFor(t.Context(), subject(i), 0, nil).TryReserve(1 << 10); i++ {
	}
	if !pool.OpenFor(t.Context(), "ann", 0, nil).TryReserve(4 << 10) {
		t.Error("another user's small reservation failed")
	}
}

func TestApplicationGetsOneShareOfTheCores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler, done := NewCPUScheduler(1), make(chan struct{})
		var flood sync.WaitGroup
		defer flood.Wait()
		defer close(done)
		for i := range 100 {
			u := &CPUUsage{Scheduler: scheduler, Done: done, User: subject(i)}
			flood.Go(func() { computeMorsels(u, time.Hour, 10*time.Millisecond) })
		}
		time.Sleep(3 * time.Second)
		start := time.Now()
		compute(&CPUUsage{Scheduler: scheduler, User: "ann"}, 10*time.Second)
		if took := time.Since(start); took > 30*time.Second { // a share may be half of the other
			t.Errorf("beside 100 subjects, 10 s of work took %v", took)
		}
	})
}
