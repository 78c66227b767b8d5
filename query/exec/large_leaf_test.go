package exec

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

func TestTraceOfManySegmentsIsLimited(t *testing.T) {
	cond := call(compareFunc("<>", schema.Text), refB, konst(column.TextValue("text number b"+strings.Repeat("x", 1000))))
	leaf := &plan.Leaf{Cols: twoCols, Output: []plan.Expr{refA}, Limit: -1, Filter: &plan.Or{Args: slices.Repeat([]plan.Expr{cond}, 200)}}
	_, st, err := runLeaf(t, New(Config{}), leaf, slices.Repeat([]segment.Segment{bigSegment(10)}, 50), Options{Trace: true})
	if err != nil {
		t.Fatal(err)
	}
	if first, last := st.Segments[0], st.Segments[49]; len(first.Filter) != 200 || len(last.Filter) != 0 || last.Matched != 10 {
		t.Errorf("the first segment has %d conditions, and the last has %d and %d rows", len(first.Filter), len(last.Filter), last.Matched)
	}
}

func TestNestedOperandsAreNotComparedInPairs(t *testing.T) {
	cond := call(compareFunc("=", schema.Int32), refA, refA)
	filter := &plan.Or{Args: slices.Repeat([]plan.Expr{cond}, 30_000)}
	for range 10 {
		filter = &plan.Or{Args: []plan.Expr{cond, filter}}
	}
	start, leaf := testutil.CPUTime(), &plan.Leaf{Cols: twoCols, Output: []plan.Expr{refA}, Limit: -1, Filter: filter}
	_, _, err := runLeaf(t, New(Config{}), leaf, []segment.Segment{bigSegment(10)}, Options{})
	if used := testutil.CPUTime() - start; err != nil || used > 4*time.Second && !testutil.RaceEnabled {
		t.Errorf("got %v after %v of CPU time", err, used)
	}
}

func TestPreparingManySortKeysIsInterrupted(t *testing.T) {
	leaf := &plan.Leaf{Cols: twoCols, Output: []plan.Expr{refA}, Limit: 1}
	for range 100_000 {
		leaf.OrderBy = append(leaf.OrderBy, plan.SortKey{Expr: &plan.IsNull{Arg: refA}})
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	start := testutil.CPUTime()
	_, err := New(Config{}).RunLeaf(&fn.Context{Context: ctx}, leaf, []segment.Segment{bigSegment(10)}, Options{}, func(*column.Batch) error { return nil })
	if used := testutil.CPUTime() - start; sqlerr.Code(err) != sqlerr.QueryCanceled || used > 4*time.Second {
		t.Errorf("got %v after %v of CPU time", err, used)
	}
}

func TestPlansOfSegmentsAreCharged(t *testing.T) {
	var exprs []plan.Expr
	for range 1000 {
		exprs = append(exprs, call(compareFunc("=", schema.Int32), refA, refA))
	}
	run := func(segments int, output []plan.Expr, filter plan.Expr) error {
		ctx, leaf := testContext(), &plan.Leaf{Cols: twoCols, Output: output, Limit: 1, Filter: filter}
		ctx.Memory = resource.NewAccount(4 << 20)
		_, err := New(Config{}).RunLeaf(ctx, leaf, slices.Repeat([]segment.Segment{bigSegment(10)}, segments), Options{}, func(*column.Batch) error { return nil })
		return err
	}
	for _, err := range []error{run(300, exprs, nil), run(300, exprs[:1], &plan.Or{Args: exprs})} {
		if sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("got %v, want SQLSTATE 53200", err)
		}
	}
	if err := run(20_000, exprs[:20], &plan.Or{Args: exprs[:10]}); err != nil {
		t.Errorf("an ordinary query: %v", err)
	}
}

func TestFirstBitmapsOfSegmentsAreCharged(t *testing.T) {
	const rows = 400_000 // a bitmap takes 50 kB
	seg, deleted := bigSegment(rows), roaring.New()
	for row := uint32(0); row < rows; row += 2 {
		deleted.Add(row)
	}
	masked := segment.MaskDeleted(seg, deleted, nil)
	ctx, leaf := testContext(), &plan.Leaf{Cols: twoCols, Output: []plan.Expr{refA}, Limit: -1}
	ctx.Memory = resource.NewAccount(0)
	const segments = 40
	_, err := New(Config{}).RunLeaf(ctx, leaf, slices.Repeat([]segment.Segment{masked}, segments), Options{}, func(*column.Batch) error { return nil })
	if err != nil || ctx.Memory.Peak() < segments*rows/8 {
		t.Errorf("at most %d bytes were charged; error: %v", ctx.Memory.Peak(), err)
	}
}
