package exec

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestLongLeavesYieldCPU occupies the only CPU slot. A long-running leaf must wait for the slot
// unless canceled, and must release it while emitting.
func TestLongLeavesYieldCPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := resource.NewCPUScheduler(1)
		scheduler.GracePeriod = 0
		e := New(Config{Workers: 1, Scheduler: scheduler, NoResults: true})
		segs := []segment.Segment{testseg.New("s", 4, testseg.Col{ID: 1, Name: "a", Vec: intColumn(1, 2, 3, 4)})}
		other := resource.Worker{Usage: &resource.CPUUsage{Scheduler: scheduler, Backlog: true}}
		run := func(ctx context.Context, leaf *plan.Leaf, emit func(*column.Batch) error) (done *bool, result chan error) {
			done, result = new(bool), make(chan error, 1)
			leaf.Cols, leaf.Limit = twoCols[:1], -1
			go func() {
				_, err := e.RunLeaf(&fn.Context{Context: ctx}, leaf, segs, Options{}, emit)
				*done = true
				result <- err
			}()
			synctest.Wait()
			return done, result
		}
		sum := func() *plan.Leaf { return &plan.Leaf{Aggregate: true, Aggs: []plan.AggCall{aggOf(t, "sum", refA)}} }
		none := func(*column.Batch) error { return nil }

		other.Begin()
		done, result := run(t.Context(), sum(), none)
		if *done {
			t.Error("the leaf does not wait")
		}
		ctx, stop := context.WithCancel(t.Context())
		_, stopped := run(ctx, sum(), none)
		stop()
		if err := <-stopped; err == nil {
			t.Error("the leaf is still running after its deadline")
		}
		other.Leave()
		if err := <-result; err != nil {
			t.Error(err)
		}
		_, result = run(t.Context(), &plan.Leaf{Output: []plan.Expr{refA}}, func(*column.Batch) error {
			other.Begin() // deadlocks if the leaf still holds the slot
			other.Leave()
			return nil
		})
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}
