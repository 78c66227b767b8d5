package exec

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TestBandJoin compares a nested-loop join with hash joins that evaluate inequality predicates
// through a sorted (band) index. The equality key has few distinct values, so each row has many
// candidates and workers switch to the index in the middle of a chunk.
func TestBandJoin(t *testing.T) {
	for seed := range testutil.Scale[uint64](4, 48) {
		g := newGen(seed + 7000)
		table, build := g.table(testutil.Scale(150, 400)), g.table(80)
		segs := g.segments(table, 2)
		j := plan.LeafJoin{Kind: []plan.JoinKind{plan.JoinInner, plan.JoinLeft, plan.JoinSemi, plan.JoinAnti}[seed%4],
			Keys: []plan.Expr{ref(colBool)}, BuildKeys: []int{colBool}}
		for range 1 + g.r.IntN(3) {
			c, side := g.r.IntN(colList), g.r.IntN(2)
			op := []string{"<", "<=", ">", ">="}[g.r.IntN(4)]
			j.Residual = plan.AddConjunct(j.Residual, call(compareFunc(op, tableTypes[c]), sideRef(side, c), sideRef(1-side, c)))
		}
		jf := &joinFixture{leaf: &plan.Leaf{Cols: leafCols(), Limit: -1, Output: []plan.Expr{ref(colInt), ref(colTime)}}, rows: table}
		if j.HasColumns() {
			jf.leaf.Output = append(jf.leaf.Output, sideRef(1, colTime))
		}
		jf.join(t, j, build)
		want := slices.Sorted(slices.Values(texts(naiveOutput(t, jf.leaf.Output, jf.rows))))
		batches, _, err := runLeaf(t, New(Config{}), jf.leaf, segs, Options{})
		if got := slices.Sorted(slices.Values(texts(batchRowsOf(batches)))); err != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %d rows, want %d; error %v", seed, len(got), len(want), err)
		}
	}
}

// A join must notice cancellation even if its residual predicate rejects every pair, so that it
// never emits a batch.
func TestJoinWithoutMatchesIsCanceled(t *testing.T) {
	g, ctx := newGen(7000), testContext()
	var cancel context.CancelFunc
	ctx.Context, cancel = context.WithCancel(t.Context())
	defer cancel()
	table := slices.Repeat(g.table(1), 2000)
	table[0][colInt] = column.IntValue(schema.Int32, 1)
	var pairs atomic.Int64
	reject := testFunc("reject", schema.Bool, []schema.Type{schema.Int32, schema.Int32}, func([]column.Value) (column.Value, error) {
		pairs.Add(1)
		cancel()
		return column.BoolValue(false), nil
	})
	jf := &joinFixture{leaf: &plan.Leaf{Cols: leafCols(), Limit: -1, Output: []plan.Expr{ref(colInt)}}}
	jf.join(t, plan.LeafJoin{Kind: plan.JoinInner, Keys: []plan.Expr{ref(colInt)}, BuildKeys: []int{colInt},
		Residual: call(reject, ref(colInt), sideRef(1, colInt))}, table)
	_, err := New(Config{Workers: -1}).RunLeaf(ctx, jf.leaf, g.segments(table, 1), Options{}, func(*column.Batch) error { return nil })
	if sqlerr.Code(err) != sqlerr.QueryCanceled || pairs.Load() > 200_000 {
		t.Errorf("got %v after %d pairs", err, pairs.Load())
	}
}

// Most keys of the build side are unique, so the mean number of rows per key is small.
func TestBandJoinOnOneFrequentKey(t *testing.T) {
	g := newGen(7000)
	table := g.table(2000)
	for i, row := range table {
		row[colInt], row[colLong] = column.IntValue(schema.Int32, int64(i%2*i)), column.IntValue(schema.Int64, int64(i))
	}
	var pairs atomic.Int64
	count := testFunc("count", schema.Bool, []schema.Type{schema.Int64, schema.Int64}, func([]column.Value) (column.Value, error) {
		pairs.Add(1)
		return column.BoolValue(true), nil
	})
	a, b := ref(colLong), sideRef(1, colLong)
	conds := []plan.Expr{call(count, a, b), call(compareFunc("<=", schema.Int64), a, b), call(compareFunc(">=", schema.Int64), a, b)}
	jf := &joinFixture{leaf: &plan.Leaf{Cols: leafCols(), Limit: -1, Output: []plan.Expr{b}}}
	jf.join(t, plan.LeafJoin{Kind: plan.JoinInner, Keys: []plan.Expr{ref(colInt)}, BuildKeys: []int{colInt}, Residual: plan.Conjoin(conds)}, table)
	batches, _, err := runLeaf(t, New(Config{}), jf.leaf, g.segments(table, 1), Options{})
	if rows := len(batchRowsOf(batches)); err != nil || rows != len(table) || pairs.Load() > 100_000 {
		t.Errorf("got %d rows after %d pairs; error %v", rows, pairs.Load(), err)
	}
}

func TestSemiJoinStopsAtFirstMatch(t *testing.T) {
	g := newGen(7000)
	table := slices.Repeat(g.table(1), 500)
	table[0][colInt] = column.IntValue(schema.Int32, 1)
	var pairs atomic.Int64
	accept := testFunc("accept", schema.Bool, []schema.Type{schema.Int32, schema.Int32}, func([]column.Value) (column.Value, error) {
		pairs.Add(1)
		return column.BoolValue(true), nil
	})
	jf := &joinFixture{leaf: &plan.Leaf{Cols: leafCols(), Limit: -1, Output: []plan.Expr{ref(colInt)}}}
	jf.join(t, plan.LeafJoin{Kind: plan.JoinSemi, Keys: []plan.Expr{ref(colInt)}, BuildKeys: []int{colInt},
		Residual: call(accept, ref(colInt), sideRef(1, colInt))}, table)
	batches, _, err := runLeaf(t, New(Config{}), jf.leaf, g.segments(table, 1), Options{})
	if rows := len(batchRowsOf(batches)); err != nil || rows != len(table) || pairs.Load() > int64(2*rows) {
		t.Errorf("got %d rows after %d pairs; error %v", rows, pairs.Load(), err)
	}
}
