package resource

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// compute simulates work in morsels of one millisecond.
func compute(u *CPUUsage, work time.Duration) { computeMorsels(u, work, time.Millisecond) }

func computeMorsels(u *CPUUsage, work, morsel time.Duration) {
	w := Worker{Usage: u}
	defer w.Leave()
	for range work / morsel {
		select {
		case <-u.Done:
			return
		default:
		}
		w.Begin()
		time.Sleep(morsel)
		w.End()
	}
}

// scans starts n simulated long queries and lets them use the CPU for one second before it returns.
// They keep running until stop is called.
func scans(n int, s *CPUScheduler) (out []*CPUUsage, stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	for range n {
		u := &CPUUsage{Scheduler: s, Done: done}
		out = append(out, u)
		wg.Go(func() { compute(u, time.Hour) })
	}
	time.Sleep(time.Second)
	return out, func() {
		close(done)
		wg.Wait()
	}
}

func used(all []*CPUUsage) (sum time.Duration) {
	for _, u := range all {
		sum += time.Duration(u.used.Load())
	}
	return sum
}

// TestSchedulerPrefersShortQueries measures latency in virtual time, with four long queries on one
// core.
func TestSchedulerPrefersShortQueries(t *testing.T) {
	f := func(work, longest time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			scheduler := NewCPUScheduler(1)
			_, stop := scans(4, scheduler)
			defer stop()
			start := time.Now()
			compute(&CPUUsage{Scheduler: scheduler}, work)
			if took := time.Since(start); took > longest {
				t.Errorf("%v of work took %v", work, took)
			}
		})
	}
	f(time.Millisecond, time.Millisecond) // short enough to run without a CPU slot
	f(4*time.Millisecond, 4*time.Millisecond)
	f(60*time.Millisecond, 90*time.Millisecond) // an equal share of the core would take 300 ms
}

// TestSchedulerPreventsStarvation checks that long queries progress under a stream of shorter ones.
func TestSchedulerPreventsStarvation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := NewCPUScheduler(1)
		long, stop := scans(3, scheduler)
		defer stop()
		before, start := used(long), time.Now()
		for time.Since(start) < time.Second {
			compute(&CPUUsage{Scheduler: scheduler}, 100*time.Millisecond)
		}
		for _, u := range long {
			if got := time.Duration(u.used.Load()) - before/3; got < 50*time.Millisecond {
				t.Errorf("a long query computed %v of a second", got)
			}
		}
	})
}

// TestSchedulerUsesAllSlots checks that canceled and blocked workers hold no slots.
func TestSchedulerUsesAllSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := NewCPUScheduler(2)
		gone := make(chan struct{})
		close(gone)
		long, stop := scans(3, scheduler)
		defer stop()
		for range 100 {
			w := Worker{Usage: &CPUUsage{Scheduler: scheduler, Done: gone}}
			w.Usage.used.Store(int64(time.Minute))
			w.Begin()
			w.End()
			w.Leave()
		}
		slow := &CPUUsage{Scheduler: scheduler}
		slow.used.Store(int64(defaultGracePeriod))
		w := Worker{Usage: slow}
		w.Begin()
		w.RunBlocking(func() error {
			before := used(long)
			time.Sleep(time.Second)
			if got := used(long) - before; got < 1990*time.Millisecond {
				t.Errorf("three queries computed %v on two cores within a second", got)
			}
			return nil
		})
		w.End()
		w.Leave()
	})
}

// Workers that are stuck in a morsel lose their slots, and do not add slots when they come back.
func TestSchedulerRevokesTheSlotsOfStuckWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := NewCPUScheduler(2)
		var stuck sync.WaitGroup
		for range 2 {
			stuck.Go(func() {
				w := Worker{Usage: &CPUUsage{Scheduler: scheduler}}
				w.Usage.used.Store(int64(defaultGracePeriod))
				defer w.Leave()
				w.Begin()
				time.Sleep(10 * time.Second)
				w.MaybeYield()
			})
		}
		start := time.Now()
		compute(&CPUUsage{Scheduler: scheduler}, 100*time.Millisecond)
		if took := time.Since(start); took > 100*time.Millisecond+2*leaseTime {
			t.Errorf("100 ms of work took %v", took)
		}

		long, stop := scans(4, scheduler)
		defer stop()
		stuck.Wait()
		before := used(long)
		time.Sleep(time.Second)
		if got := used(long) - before; got < 1990*time.Millisecond || got > 2010*time.Millisecond {
			t.Errorf("four queries computed %v on two cores within a second", got)
		}
	})
}

// TestBacklogsAndQueriesShareTheCores checks that lagging stream consumers and queries each get
// about half of the CPU, and that the table that has used less CPU is preferred.
func TestBacklogsAndQueriesShareTheCores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := NewCPUScheduler(2)
		queries, stop := scans(4, scheduler)
		defer stop()
		done := make(chan struct{})
		var wg sync.WaitGroup
		defer wg.Wait()
		defer close(done)
		old := &CPUUsage{Scheduler: scheduler, Done: done, Backlog: true}
		old.used.Store(int64(time.Hour))
		fresh := &CPUUsage{Scheduler: scheduler, Done: done, Backlog: true}
		for _, u := range []*CPUUsage{old, old, old, old, old, old, fresh} {
			wg.Go(func() { compute(u, time.Hour) })
		}
		before := used(queries)
		time.Sleep(time.Second)
		if got := used(queries) - before; got < 700*time.Millisecond || got > 1300*time.Millisecond {
			t.Errorf("queries had %v of 2 s", got)
		}
		had := time.Duration(old.used.Load()) - time.Hour
		if got := time.Duration(fresh.used.Load()); got < had/6*2 {
			t.Errorf("one partition of a fresh table had %v, six of another %v", got, had)
		}
	})
}

// Neither the number of a tenant's goroutines nor the length of their morsels may increase its share.
func TestTenantsShareTheCores(t *testing.T) {
	f := func(backlog bool, morsel, work, longest time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			scheduler, done := NewCPUScheduler(1), make(chan struct{})
			var flood sync.WaitGroup
			defer flood.Wait()
			defer close(done)
			for range 100 {
				u := &CPUUsage{Scheduler: scheduler, Done: done, User: "guest", Backlog: backlog}
				flood.Go(func() { computeMorsels(u, time.Hour, morsel) })
			}
			time.Sleep(3 * time.Second)
			start := time.Now()
			compute(&CPUUsage{Scheduler: scheduler, User: "customer"}, work)
			if took := time.Since(start); took > longest || work > time.Second && took < work*5/4 {
				t.Errorf("beside morsels of %v (backlog: %t), %v of work took %v", morsel, backlog, work, took)
			}
		})
	}
	for _, backlog := range []bool{false, true} {
		f(backlog, time.Millisecond, 100*time.Millisecond, 110*time.Millisecond)
		f(backlog, 500*time.Millisecond, 100*time.Millisecond, 600*time.Millisecond)
		f(backlog, 100*time.Millisecond, 10*time.Second, 30*time.Second) // a share may be half of the other
	}
}

func TestFloodOfShortQueriesYieldsToAnotherUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := NewCPUScheduler(2)
		var queries atomic.Int64
		var flood sync.WaitGroup
		for range 20 {
			flood.Go(func() {
				for start := time.Now(); time.Since(start) < 2*time.Second; queries.Add(1) {
					compute(&CPUUsage{Scheduler: scheduler, User: "guest"}, 5*time.Millisecond)
				}
			})
		}
		defer flood.Wait()
		time.Sleep(time.Second)
		if n := queries.Load(); n < 3900 {
			t.Errorf("without another user, only %d queries have run", n)
		}
		customer := &CPUUsage{Scheduler: scheduler, User: "customer"}
		customer.used.Store(int64(defaultGracePeriod))
		before := queries.Load()
		compute(customer, 100*time.Millisecond)
		if n := queries.Load() - before; n > 60 { // one slot suffices for 20, and 20 more were running
			t.Errorf("%d short queries have run beside 100 ms of another user's work", n)
		}
	})
}

func TestRecentUsageForgetsIdleUsers(t *testing.T) {
	var r recentUsage
	start := time.Now()
	r.add(tenant{user: "early"}, time.Second, start)
	if r.add(tenant{user: "late"}, time.Second, start.Add(time.Hour)); len(r.byUser) != 1 || r.queries != time.Second {
		t.Errorf("after an hour: %+v", r)
	}
}

// Short queries can work for longer than all slots together, so consumers could never catch up with that time.
func TestShortQueriesDoNotLetBacklogsStarveLongOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler, done := NewCPUScheduler(2), make(chan struct{})
		var others sync.WaitGroup
		defer others.Wait()
		defer close(done)
		for range 4 {
			others.Go(func() { compute(&CPUUsage{Scheduler: scheduler, Done: done, Backlog: true}, time.Hour) })
			others.Go(func() {
				for range 1000 {
					compute(&CPUUsage{Scheduler: scheduler}, 5*time.Millisecond)
				}
			})
		}
		time.Sleep(time.Second)
		start := time.Now()
		compute(&CPUUsage{Scheduler: scheduler}, 100*time.Millisecond)
		if took := time.Since(start); took > 300*time.Millisecond {
			t.Errorf("100 ms of work took %v", took)
		}
	})
}
