package exec

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// gatedSegment is a sealed segment whose readers block until the test opens its gate. It counts how
// many leaves have read it.
type gatedSegment struct {
	*testseg.Segment
	gate  chan struct{}
	opens atomic.Int32
}

func (s *gatedSegment) Column(id uint32) (segment.Column, error) {
	if id == colInt+1 {
		s.opens.Add(1)
		<-s.gate
	}
	return s.Segment.Column(id)
}

// sharedTable sets up a singleflight test. It returns an engine on which identical concurrent
// queries share one execution however few rows they read, a segment that blocks its readers, and a
// plan that reads the segment.
func sharedTable(t *testing.T) (*Engine, *gatedSegment, *plan.Leaf) {
	g := newGen(7)
	e := New(Config{Workers: -1})
	e.flights.rows = 1
	return e, &gatedSegment{Segment: sealedSegment(g, "s", g.table(500)), gate: make(chan struct{})}, countLeaf(t, 0)
}

// waiting waits until all goroutines of the synctest bubble are blocked, and checks that n
// statements are waiting for an in-flight leaf of e.
func waiting(t *testing.T, e *Engine, n int) {
	t.Helper()
	synctest.Wait()
	e.flights.mu.Lock()
	defer e.flights.mu.Unlock()
	sum := 0
	for _, f := range e.flights.byKey {
		sum += f.waiters
	}
	if sum != n {
		t.Errorf("%d statements wait for %d flights, want %d statements", sum, len(e.flights.byKey), n)
	}
}

func TestEqualLeavesAreComputedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 8
		for _, cached := range []string{"on", "off"} {
			e, seg, leaf := sharedTable(t)
			opt := Options{Pushdown: &plan.GroupPushdown{Limit: -1}, Settings: map[string]string{"result_cache": cached}}
			answers := make([][]string, clients)
			var wg sync.WaitGroup
			for i := range clients {
				wg.Go(func() { answers[i], _ = runCached(t, e, leaf, []segment.Segment{seg}, opt) })
			}
			waiting(t, e, clients-1)
			close(seg.gate)
			wg.Wait()
			if n := seg.opens.Load(); n != 1 {
				t.Errorf("result_cache = %s: the segment was read %d times", cached, n)
			}
			want, _ := runCached(t, New(Config{Workers: -1, NoResults: true}), leaf, []segment.Segment{seg.Segment}, opt)
			for i, got := range answers {
				if !slices.Equal(got, want) {
					t.Errorf("result_cache = %s, client %d: %q, want %q", cached, i, got, want)
				}
			}
			if len(e.flights.byKey) > 0 {
				t.Error("a singleflight call is still registered")
			}
		}
	})
}

// TestSharedLeafOutlivesItsStatement runs identical concurrent queries that share one execution. It
// cancels the executing query and one waiting query. The others must still succeed.
func TestSharedLeafOutlivesItsStatement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, seg, leaf := sharedTable(t)
		opt := Options{Settings: map[string]string{"result_cache": "off"}}
		ask := func(ctx context.Context) <-chan error {
			out := make(chan error, 1)
			go func() {
				rows, c := 0, testContext()
				c.Context = ctx
				_, err := e.RunLeaf(c, leaf, []segment.Segment{seg}, opt, func(b *column.Batch) error {
					rows += b.N
					return nil
				})
				if err == nil && rows == 0 {
					err = errors.New("no rows")
				}
				out <- err
			}()
			return out
		}
		first, cancelFirst := context.WithCancel(t.Context())
		leads := ask(first)
		synctest.Wait() // wait until the first statement blocks on reading the segment
		second, cancelSecond := context.WithCancel(t.Context())
		waits, third, fourth := ask(second), ask(t.Context()), ask(t.Context())
		waiting(t, e, 3)
		canceled := func(what string, err error) {
			t.Helper()
			if sqlerr.Code(err) != sqlerr.QueryCanceled {
				t.Errorf("%s: %v", what, err)
			}
		}
		cancelSecond()
		canceled("the one that waits", <-waits)
		cancelFirst()
		close(seg.gate)
		canceled("the one that computes", <-leads)
		for _, c := range []<-chan error{third, fourth} {
			if err := <-c; err != nil {
				t.Errorf("another: %v", err)
			}
		}
	})
}

// A user can delay their own leaf at will, here by holding their planning slots.
func TestLeafDoesNotWaitLongForAnotherUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, seg, leaf := sharedTable(t)
		close(seg.gate)
		memory := resource.NewPool(1 << 30)
		run := func(user string) {
			c := testContext()
			c.Context, c.Memory = t.Context(), memory.OpenFor(t.Context(), user, 0, func(error) {})
			defer c.Memory.Close()
			if _, err := e.RunLeaf(c, leaf, []segment.Segment{seg}, Options{}, func(*column.Batch) error { return nil }); err != nil {
				t.Errorf("%s: %v", user, err)
			}
		}
		release, _ := e.planning.Acquire(t.Context(), "ann", planningSlots())
		time.AfterFunc(time.Hour, release)
		var leader sync.WaitGroup
		leader.Go(func() { run("ann") })
		synctest.Wait()
		start := time.Now()
		if run("bob"); time.Since(start) != time.Second {
			t.Errorf("bob waited for %v", time.Since(start))
		}
		leader.Wait()
	})
}

// Only the execution that has chosen the codes knows their dictionary.
func TestCodesAreNotShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 3
		e, seg, leaf := sharedTable(t)
		e.forceMerges = true
		var wg sync.WaitGroup
		for range clients {
			wg.Go(func() {
				req := &plan.CodeRequest{MaxValueBytes: 1 << 20, MaxBytes: 1 << 20}
				opt := Options{Codes: []*plan.CodeRequest{req}, Settings: map[string]string{"result_cache": "off"}}
				batches, _, err := runLeaf(t, e, leaf, []segment.Segment{seg}, opt)
				if err != nil || req.Dictionary == nil || batches[0].Cols[0].Type != schema.Int32 {
					t.Errorf("got the dictionary %v and the error %v, want codes", req.Dictionary, err)
				}
			})
		}
		waiting(t, e, clients-1)
		close(seg.gate)
		wg.Wait()
	})
}

// TestLargeResultsAreNotShared checks that each caller gets the complete result if it is too large
// to buffer.
func TestLargeResultsAreNotShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, seg, leaf := sharedTable(t)
		e.flights.bytes = 1
		var wg sync.WaitGroup
		answers := make([][]string, 3)
		for i := range answers {
			wg.Go(func() {
				answers[i], _ = runCached(t, e, leaf, []segment.Segment{seg}, Options{Settings: map[string]string{"result_cache": "off"}})
			})
		}
		waiting(t, e, len(answers)-1)
		close(seg.gate)
		wg.Wait()
		if len(answers[0]) == 0 || !slices.Equal(answers[0], answers[1]) || !slices.Equal(answers[0], answers[2]) {
			t.Errorf("%d, %d and %d rows", len(answers[0]), len(answers[1]), len(answers[2]))
		}
		if n := seg.opens.Load(); n != 3 {
			t.Errorf("the segment was read %d times", n)
		}
	})
}

// TestUncachedLeafIsNotSharedWithCached checks that result_cache = off cannot receive cached data
// through singleflight.
func TestUncachedLeafIsNotSharedWithCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, seg, leaf := sharedTable(t)
		var wg sync.WaitGroup
		for _, cached := range []string{"on", "off"} {
			wg.Go(func() {
				runCached(t, e, leaf, []segment.Segment{seg}, Options{Settings: map[string]string{"result_cache": cached}})
			})
		}
		synctest.Wait()
		if n := seg.opens.Load(); n != 2 {
			t.Errorf("%d of 2 statements read the segment", n)
		}
		close(seg.gate)
		wg.Wait()
	})
}

func TestLeavesThatAreComputedAlone(t *testing.T) {
	e, seg, leaf := sharedTable(t)
	tail := sealedSegment(newGen(8), "tail", newGen(8).table(100))
	tail.SetConsuming()
	f := func(what string, segs []segment.Segment, opt Options, want bool) {
		t.Helper()
		opt.Settings["result_cache"] = "off"
		if r := e.cachedRun(testContext(), leaf, segs, opt, new([]byte)); (r != nil && r.shared) != want {
			t.Errorf("%s: shared is not %v", what, want)
		}
	}
	f("sealed segments", []segment.Segment{seg}, Options{Settings: map[string]string{}}, true)
	f("a segment that grows", []segment.Segment{seg, tail}, Options{Settings: map[string]string{}}, false)
	f("EXPLAIN ANALYZE", []segment.Segment{seg}, Options{Trace: true, Settings: map[string]string{}}, false)
	f("shared_work = off", []segment.Segment{seg}, Options{Settings: map[string]string{"shared_work": "off"}}, false)
	e.flights.rows = flightRows
	f("few rows", []segment.Segment{seg}, Options{Settings: map[string]string{}}, false)
}
