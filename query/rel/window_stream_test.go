package rel

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
)

// openWindowStream streams n copies of a window function over the ascending numbers i. In each copy, # stands for its
// number.
func openWindowStream(t *testing.T, ctx *fn.Context, n int, call string, rows int) *windowStream {
	t.Helper()
	calls := make([]string, n)
	for i := range calls {
		calls[i] = strings.ReplaceAll(call, "#", strconv.Itoa(i))
	}
	node, err := bind(testContext(), "select "+strings.Join(calls, ", ")+" from generate_series(1, "+strconv.Itoa(rows)+") i")
	if err != nil {
		t.Fatal(err)
	}
	for {
		if _, ok := node.(*plan.Window); ok {
			break
		}
		node = node.Inputs()[0]
	}
	w, err := newWindows(&builder{q: &query{queryRuntime: newQueryRuntime(ctx, newSpill(t, 1<<30))}}, node.(*plan.Window))
	if err != nil {
		t.Fatal(err)
	}
	stream := newWindowStream(w.rt, w.input, &w.sorts[0])
	t.Cleanup(func() {
		if stream.Close(); w.rt.Mem.Used() != 0 {
			t.Errorf("%s: %d bytes remain reserved", call, w.rt.Mem.Used())
		}
	})
	if err := stream.Open(); err != nil {
		t.Fatal(err)
	}
	return stream
}

// Each partition needs a vector for each call, so the stream must not evaluate all that it has read.
func TestWindowStreamEvaluatesOnePartitionAtATime(t *testing.T) {
	stream := openWindowStream(t, limited(64<<20), 100, "sum(i + #) over (partition by i)", batchRows)
	before := testutil.AllocatedBytes()
	b, err := stream.Next()
	if allocated := testutil.AllocatedBytes() - before; err != nil || b.N != 1 || allocated > 16<<20 {
		t.Errorf("allocated %s for the first partition; error: %v", resource.Bytes(allocated), err)
	}
}

func TestWindowStreamIsCharged(t *testing.T) {
	for name, stream := range map[string]*windowStream{
		"states":  openWindowStream(t, limited(4<<20), 50, "count(distinct i * 1000003::int8 + #) over ()", 100_000),
		"results": openWindowStream(t, limited(4<<20), 1000, "count(*) filter (where i > #) over (order by i / 5000)", 4000),
	} {
		err := resource.Abortable(func() error { _, err := stream.Next(); return err })
		if sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%s: got %v, want an out-of-memory error", name, err)
		}
	}
}

func TestSortRowsChecksLimits(t *testing.T) {
	const rows = 200_000
	v := column.New(schema.Int64, rows)
	for i := range int64(rows) {
		v.Append(column.IntValue(schema.Int64, i*i%1000003))
	}
	keys := slices.Repeat([]order.Key{{Vec: v}}, 20)
	if _, err := newQueryRuntime(limited(16<<20), nil).sortRows(rows, keys, order.Bytes(rows, keys)); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want an out-of-memory error", err)
	}
	ctx := testContext()
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	ctx.Context = canceled
	if _, err := newQueryRuntime(ctx, nil).sortRows(rows, keys, order.Bytes(rows, keys)); sqlerr.Code(err) != sqlerr.QueryCanceled {
		t.Errorf("got %v, want a cancellation", err)
	}
}

// countdown is a context that is canceled after a number of checks.
type countdown struct {
	context.Context
	left int
}

func (c *countdown) Err() error {
	if c.left--; c.left < 0 {
		return context.Canceled
	}
	return nil
}

// One of the checks is within the finalization of a total, which then has no value.
func TestWindowStreamStopsAtEveryCheck(t *testing.T) {
	for checks := 0; ; checks++ {
		ctx := testContext()
		stream := openWindowStream(t, ctx, 2, "sum(i + #) over (partition by i / 2)", 3)
		ctx.Context = &countdown{ctx.Context, checks}
		err := drain(stream.rt, stream, func(*column.Batch, bool) error { return nil })
		if err == nil {
			return
		}
		if sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Fatalf("after %d checks: %v", checks, err)
		}
	}
}

func TestWindowStreamDoesNotChargeForSortingPeers(t *testing.T) {
	stream := openWindowStream(t, limited(8<<20), 1, "sum(i) over (order by i / 150000)", 450_000)
	if err := drain(stream.rt, stream, func(*column.Batch, bool) error { return nil }); err != nil {
		t.Error(err)
	}
}
