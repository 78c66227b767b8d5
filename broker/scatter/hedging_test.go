package scatter

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// frozen is a handler that accepts a fragment and never responds, like a stopped process.
func frozen(ctx context.Context, _ *plan.Fragment, _ func(*column.Batch) error) (stats.Leaf, error) {
	<-ctx.Done()
	return stats.Leaf{}, ctx.Err()
}

func frozenPing(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }

// taking returns a handler that responds after d.
func taking(d time.Duration) func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
	return func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
		select {
		case <-time.After(d):
			return answer(f, emit)
		case <-ctx.Done():
			return stats.Leaf{}, ctx.Err()
		}
	}
}

// twoReplicas returns a rig with ten segments on two servers.
func twoReplicas(t *testing.T) (g *rig, all string) {
	g = newRig(t, "a", "b")
	var names []string
	for i := range 10 {
		names = append(names, fmt.Sprintf("s%d", i))
		g.place(names[i], "a", "b")
	}
	return g, strings.Join(names, " ")
}

func (g *rig) must(want string) leaf.Stats {
	g.t.Helper()
	got, st, err := g.run(g.t.Context(), leaf.Options{})
	if err != nil || got != want {
		g.t.Fatalf("got %q, %v; want %q", got, err, want)
	}
	return st
}

// A frozen server delays running queries by less than a second. Later queries avoid it until it
// responds to pings.
func TestFrozenServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, all := twoReplicas(t)
		g.servers["a"].execute = frozen
		g.servers["a"].setPing(frozenPing)
		start := time.Now()
		var wg sync.WaitGroup
		for range 50 { // more queries than the hedge budget could cover
			wg.Go(func() {
				if got, _, err := g.run(t.Context(), leaf.Options{}); err != nil || got != all {
					t.Errorf("got %q, %v", got, err)
				}
			})
		}
		wg.Wait()
		if d := time.Since(start); d > time.Second {
			t.Errorf("in-flight queries took %v", d)
		}
		start = time.Now()
		for range 10 {
			if st := g.must(all); st.ServersQueried != st.ServersResponded {
				t.Errorf("%d servers queried, %d responded", st.ServersQueried, st.ServersResponded)
			}
		}
		if d := time.Since(start); d > 0 {
			t.Errorf("ten later queries took %v", d)
		}
		calls := g.servers["a"].calls.Load()
		g.servers["a"].execute = nil
		g.servers["a"].setPing(nil)
		time.Sleep(3 * time.Second)
		if g.must(all); g.servers["a"].calls.Load() == calls {
			t.Error("the recovered server received no requests")
		}
	})
}

// Hedging bounds tail latency, and the budget bounds the extra load.
func TestSlowPartsAreHedged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, all := twoReplicas(t)
		g.servers["a"].execute, g.servers["b"].execute = taking(time.Millisecond), taking(time.Millisecond)
		for range 100 {
			g.must(all)
		}
		var n atomic.Int32
		stumbles := func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			if n.Add(1)%50 == 0 {
				return taking(time.Minute)(ctx, f, emit)
			}
			return taking(time.Millisecond)(ctx, f, emit)
		}
		g.servers["a"].execute, g.servers["b"].execute = stumbles, stumbles
		slowest := time.Duration(0)
		for range 400 {
			start := time.Now()
			g.must(all)
			slowest = max(slowest, time.Since(start))
		}
		if slowest > 50*time.Millisecond {
			t.Errorf("the slowest query took %v", slowest)
		}
		// If all servers are slow, few requests are hedged.
		before := g.servers["a"].calls.Load() + g.servers["b"].calls.Load()
		g.servers["a"].execute, g.servers["b"].execute = taking(100*time.Millisecond), taking(100*time.Millisecond)
		for range 100 {
			g.must(all)
		}
		if more := g.servers["a"].calls.Load() + g.servers["b"].calls.Load() - before; more > 200+200/20+10 {
			t.Errorf("%d parts for 200", more)
		}
	})
}

// A server that is slower than the others is avoided after a few queries, and retried later.
func TestSlowServerIsAvoided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, all := twoReplicas(t)
		g.servers["a"].execute, g.servers["b"].execute = taking(2*time.Millisecond), taking(2*time.Millisecond)
		for range 50 {
			g.must(all)
		}
		g.servers["a"].execute = taking(80 * time.Millisecond)
		start := time.Now()
		for g.sc.fleet.Health().Rank("a") != routing.Slow {
			if g.must(all); time.Since(start) > time.Second {
				t.Fatalf("the slow server is still in use after %v: %+v", time.Since(start), g.sc.Peers())
			}
		}
		calls := g.servers["a"].calls.Load()
		g.must(all)
		if g.servers["a"].calls.Load() != calls {
			t.Error("the slow server received a request")
		}
		g.servers["a"].execute = taking(2 * time.Millisecond)
		time.Sleep(2 * time.Second)
		if g.must(all); g.servers["a"].calls.Load() == calls {
			t.Error("the slow server was never retried")
		}
	})
}

// No matter how a single server fails, the result is prompt, complete and free of duplicates.
func TestOneFaultyServerFailsNoQuery(t *testing.T) {
	failing := func(err error) func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
		return func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
			return stats.Leaf{}, err
		}
	}
	faults := map[string]func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error){
		"refused":    failing(errors.New("connection refused")),
		"disk error": failing(sqlerr.New(sqlerr.IOError, "read /data/x: input/output error")),
		"corrupt":    failing(sqlerr.New(sqlerr.DataCorrupted, "segment s1: checksum")),
		"panic":      failing(sqlerr.New(sqlerr.InternalError, "internal error 1234")),
		"no segment": failing(lacks{"s1"}),
		"frozen":     frozen,
		"slow refusal": func(ctx context.Context, f *plan.Fragment, _ func(*column.Batch) error) (stats.Leaf, error) {
			time.Sleep(300 * time.Millisecond)
			return stats.Leaf{}, errors.New("connection reset")
		},
		"half an answer": func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			part := *f
			part.Segments = f.Segments[:(len(f.Segments)+1)/2]
			answer(&part, emit)
			return stats.Leaf{}, errors.New("connection reset")
		},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, "a", "b", "c")
				var names []string
				for i := range 9 {
					names = append(names, fmt.Sprintf("s%d", i))
					g.place(names[i], []string{"a", "b", "c"}[i%3], []string{"a", "b", "c"}[(i+1)%3])
				}
				g.servers["b"].execute = fault
				if name == "frozen" {
					g.servers["b"].setPing(frozenPing)
				}
				for range 20 {
					start := time.Now()
					if g.must(strings.Join(names, " ")); time.Since(start) > time.Second {
						t.Errorf("took %v", time.Since(start))
					}
				}
			})
		})
	}
}

// Under random failures and hangs, a query returns either the exact result or an error.
func TestCompleteOrError(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			g, all := twoReplicas(t)
			rnd := rand.New(rand.NewPCG(seed, 1))
			var mu sync.Mutex
			dice := func(n int) int {
				mu.Lock()
				defer mu.Unlock()
				return rnd.IntN(n)
			}
			whims := func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
				time.Sleep(time.Duration(dice(40)) * time.Millisecond)
				switch dice(8) {
				case 0:
					return stats.Leaf{}, errors.New("connection reset")
				case 1:
					answer(f, emit)
					return stats.Leaf{}, errors.New("connection reset")
				case 2:
					return frozen(ctx, f, emit)
				}
				return answer(f, emit)
			}
			g.servers["a"].execute, g.servers["b"].execute = whims, whims
			ok := 0
			var wg sync.WaitGroup
			for range 20 {
				wg.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
					defer cancel()
					got, _, err := g.run(ctx, leaf.Options{})
					if err != nil {
						return
					}
					if got != all {
						t.Errorf("seed %d: got %q", seed, got)
					}
					mu.Lock()
					ok++
					mu.Unlock()
				})
			}
			wg.Wait()
			if ok < 10 {
				t.Errorf("seed %d: only %d of 20 queries succeeded", seed, ok)
			}
		})
	}
}

// EXPLAIN ANALYZE names the replicas and why one was queried.
func TestTraceNamesReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := twoReplicas(t)
		g.servers["a"].execute = frozen
		g.servers["a"].setPing(frozenPing)
		for _, want := range []string{"queried because a is s", "other replicas: a silent"} {
			_, st, err := g.run(t.Context(), leaf.Options{Trace: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, lines := range st.Leaves {
				if !strings.Contains(strings.Join(lines, "\n"), want) {
					t.Errorf("trace %q lacks %q", lines, want)
				}
			}
			time.Sleep(time.Second)
		}
	})
}
