package exec

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

func TestUsersPlanFewFiltersAtOnce(t *testing.T) {
	const segments, slow = 20, time.Second
	values := column.New(schema.Int64, 1000)
	for range 1000 {
		values.Append(column.IntValue(schema.Int64, 1))
	}
	var segs []segment.Segment
	for range segments {
		segs = append(segs, testseg.New("s", 1000, testseg.Col{ID: 1, Vec: values, Dict: true}))
	}
	synctest.Test(t, func(t *testing.T) {
		e, memory := New(Config{Workers: -1, CacheBytes: -1}), resource.NewPool(1<<30)
		var planning atomic.Int64
		// run evaluates a condition for the dictionary of each segment, which takes the given time.
		run := func(ctx context.Context, user string, perSegment time.Duration) error {
			never := &fn.Func{Name: "never", Args: []schema.Type{schema.Int64}, Ret: schema.Bool}
			never.Eval = func(_ *fn.Context, _ []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
				planning.Add(1)
				defer planning.Add(-1)
				time.Sleep(perSegment)
				out.Reset(schema.Bool)
				for range n {
					out.Append(column.BoolValue(false))
				}
				return nil
			}
			account := memory.OpenFor(ctx, user, 0, func(error) {})
			defer account.Close()
			leaf := &plan.Leaf{Cols: twoCols[:1], Limit: -1, Output: []plan.Expr{refA}, Filter: call(never, refA)}
			_, err := e.RunLeaf(&fn.Context{Context: ctx, Memory: account}, leaf, segs, Options{}, func(*column.Batch) error { return nil })
			return err
		}
		flood := 2 * planningSlots()
		ended := make(chan error)
		for range flood {
			go func() { ended <- run(t.Context(), "ann", slow) }()
		}
		synctest.Wait()
		if got := planning.Load(); got != int64(planningSlots()) {
			t.Errorf("%d queries plan at once, want %d", got, planningSlots())
		}

		for user, limit := range map[string]time.Duration{"bob": 0, "ann": segments / 2 * slow} {
			start := time.Now()
			if err := run(t.Context(), user, 0); err != nil || time.Since(start) > limit {
				t.Errorf("a cheap query of %s took %v, want at most %v: %v", user, time.Since(start), limit, err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), slow/10)
		defer cancel()
		if err := run(ctx, "ann", 0); sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("a query that times out while it waits: %v", err)
		}
		for range flood {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
	})
}
