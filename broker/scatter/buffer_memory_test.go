package scatter

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

func TestBufferedResponsesAreCharged(t *testing.T) {
	const batches, batchBytes = 10, 64 << 10
	// The number of batches that are buffered when the first one is delivered. A statement spares half of its limit.
	for limit, want := range map[int64]int64{0: batches - 1, 8 * batchBytes: 3, 1: 0} {
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, "a")
			g.place("s1", "a")
			g.servers["a"].execute = func(_ context.Context, _ *plan.Fragment, emit func(*column.Batch) error) (st stats.Leaf, err error) {
				for i := 0; i < batches && err == nil; i++ {
					v := &column.Vector{Type: schema.Int64, N: batchBytes / 8, Int64s: make([]int64, batchBytes/8)}
					err = emit(&column.Batch{N: v.N, Cols: []*column.Vector{v}})
				}
				return st, err
			}
			ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(limit)}
			var charged []int64
			err := g.sc.NewRunner(leaf.Options{}).RunLeaf(ctx, &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Limit: -1}, func(*column.Batch) error {
				charged = append(charged, ctx.Memory.Used()/batchBytes)
				return nil
			})
			if err != nil || len(charged) != batches || charged[0] != want || ctx.Memory.Used() != 0 {
				t.Errorf("limit %d: %v batches were charged, and %d bytes still are; error: %v", limit, charged, ctx.Memory.Used(), err)
			}
		})
	}
}

// The request that has lost a hedge race can outlive its statement.
func TestClosedBufferMemoryLeavesThePoolAlone(t *testing.T) {
	pool := resource.NewPool(1 << 20)
	m := &bufferMemory{account: pool.OpenFor(context.Background(), "u", 0, func(error) {})}
	b := &column.Batch{Cols: []*column.Vector{column.New(schema.Int64, 100)}}
	entry, _ := m.reserve(b, false)
	m.close()
	m.account.Close()
	m.release([]bufferedBatch{entry})
	afterRelease := pool.Used()
	if _, ok := m.reserve(b, false); ok || afterRelease != 0 || pool.Used() != 0 {
		t.Errorf("the pool has %d and then %d bytes in use", afterRelease, pool.Used())
	}
}
