package exec

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestTopNReadsTheBestSegmentsFirst checks how many segments a top-N prunes by their min/max
// values.
func TestTopNReadsTheBestSegmentsFirst(t *testing.T) {
	g := newGen(4)
	table := g.storedTable()
	var all [][]column.Value
	var segs []segment.Segment
	for k := range 8 {
		rows := g.table(100)
		for i, row := range rows {
			row[colTime] = column.IntValue(schema.Timestamp, int64(1000*k+i/2))
			row[colInt] = column.IntValue(schema.Int32, int64(i%10))
		}
		if k == 3 {
			// Give one segment a NULL key, which sorts outside the segment's min/max range.
			rows[0][colTime] = column.NullValue(schema.Timestamp)
		}
		all = append(all, rows...)
		segs = append(segs, store(t, table, fmt.Sprint("s", k), rows)[k%2])
	}
	f := func(key int64, desc, nullsFirst bool, limit, wantRead int64) {
		t.Helper()
		leaf := &plan.Leaf{Cols: leafCols(), Limit: limit, Output: []plan.Expr{ref(colTime), ref(colInt)}}
		leaf.Filter = call(compareFunc("=", schema.Int32), ref(colInt), konst(column.IntValue(schema.Int32, key)))
		leaf.OrderBy = []plan.SortKey{{Expr: ref(colTime), Desc: desc, NullsFirst: nullsFirst}}
		passed, err := naiveRows(leaf, all)
		if err != nil {
			t.Fatal(err)
		}
		out := naiveOutput(t, leaf.Output, passed)
		slices.SortStableFunc(out, func(a, b []column.Value) int { return naiveOrder(leaf.OrderBy, a, b) })
		batches, st, err := runLeaf(t, New(Config{Workers: -1}), leaf, segs, Options{Trace: true, Settings: map[string]string{"result_cache": "off"}})
		if err != nil {
			t.Fatal(err)
		}
		compareTexts(t, fmt.Sprint("limit ", limit), texts(batchRowsOf(batches)), texts(out[:min(len(out), int(limit))]))
		if st.SegmentsQueried != 8 || st.SegmentsProcessed != wantRead || st.TotalDocs != 800 {
			t.Errorf("limit %d: %d of %d segments read, want %d", limit, st.SegmentsProcessed, st.SegmentsQueried, wantRead)
		}
		beaten := 0
		for _, s := range st.Segments {
			beaten += b2i(s.Method == "pruned by order")
		}
		if key < 10 && int64(beaten) != 8-wantRead {
			t.Errorf("limit %d: %d segments pruned by order", limit, beaten)
		}
	}
	// Segment 3 contains a NULL key, so its min/max values do not bound its rows. It is never
	// pruned by order and is read first.
	f(5, true, false, 1, 3)
	f(5, true, true, 1, 3)
	f(5, false, false, 1, 3)
	f(5, true, false, 25, 5)
	f(5, true, false, 80, 8)
	f(5, true, false, 1000, 8)
	f(77, true, false, 1, 0)
}

func TestUnselectiveTopNReturnsAllRows(t *testing.T) {
	const n = 2 * largeTopN
	v := column.New(schema.Int32, n)
	for i := range int64(n) {
		v.Append(column.IntValue(schema.Int32, i))
	}
	seg := testseg.New("s", n, testseg.Col{ID: leafCols()[colInt].ID, Name: "v", Vec: v})
	f := func(limit int64, segments, want int) {
		t.Helper()
		leaf := &plan.Leaf{Cols: leafCols(), Limit: limit, Output: []plan.Expr{ref(colInt)}, OrderBy: []plan.SortKey{{Expr: ref(colInt)}}}
		batches, _, err := runLeaf(t, New(Config{Workers: -1}), leaf, slices.Repeat([]segment.Segment{seg}, segments), Options{})
		rows := 0
		for _, b := range batches {
			rows += b.N
		}
		if err != nil || rows != want {
			t.Errorf("limit %d, %d segments: %d rows, want %d; error %v", limit, segments, rows, want, err)
		}
	}
	f(largeTopN-1, 1, largeTopN-1)
	f(largeTopN, 1, n)
	f(largeTopN, heapRowCost/2+1, largeTopN)

	computed := &plan.Leaf{Cols: leafCols(), Limit: largeTopN, OrderBy: []plan.SortKey{{Expr: ref(colInt)}},
		Output: []plan.Expr{ref(colInt), &plan.Cast{Arg: ref(colInt), Typ: schema.Int16}}}
	if dropUnselectiveTopN(nil, computed, []segment.Segment{seg}, 0) != computed {
		t.Error("dropped a top-N whose output can fail")
	}
}

// TestTopNSkipsBlocksOfSortedRuns checks block skipping for a sorted, run-length encoded column,
// which has no zone map.
func TestTopNSkipsBlocksOfSortedRuns(t *testing.T) {
	g := newGen(4)
	first := g.table(1)[0]
	rows := make([][]column.Value, segment.BlockRows+1000)
	for i := range rows {
		rows[i] = slices.Clone(first)
		rows[i][colTime] = column.IntValue(schema.Timestamp, int64(i/300))
	}
	segs := store(t, g.storedTable(), "s", rows)[1:]
	if enc := segs[0].Metadata().Column(leafCols()[colTime].ID).Encoding; enc != segment.EncodingSortedRuns {
		t.Fatalf("the encoding is %v", enc)
	}
	for limit, scanned := range map[int]int{10: 1000, 1500: len(rows)} {
		leaf := &plan.Leaf{Cols: leafCols(), Limit: int64(limit), Output: []plan.Expr{ref(colTime)}, OrderBy: []plan.SortKey{{Expr: ref(colTime), Desc: true}}}
		batches, st, err := runLeaf(t, New(Config{Workers: -1}), leaf, segs, Options{})
		if err != nil || st.DocsScanned != int64(scanned) {
			t.Fatalf("limit %d: scanned %d rows, want %d; error %v", limit, st.DocsScanned, scanned, err)
		}
		want := naiveOutput(t, leaf.Output, rows[len(rows)-limit:])
		slices.Reverse(want)
		compareTexts(t, fmt.Sprint("limit ", limit), texts(batchRowsOf(batches)), texts(want))
	}
}

// In nearly sorted input, the per-chunk cutoff (topSink.chunkBound) rejects most rows of a chunk.
// The top-N must stay correct when several rows tie at that cutoff.
func TestTopNOfNearlySortedRows(t *testing.T) {
	g := newGen(5)
	rows := g.table(300)
	for i, row := range rows {
		row[colTime] = column.IntValue(schema.Timestamp, int64(i/7+i%3))
		row[colTime].Null = i%97 == 0
	}
	seg := store(t, g.storedTable(), "s", rows)[0]
	for k := range int64(60) {
		leaf := &plan.Leaf{Cols: leafCols(), Limit: 1 + k, Output: []plan.Expr{ref(colTime), ref(colInt)}}
		leaf.OrderBy = []plan.SortKey{{Expr: ref(colTime), Desc: k&1 == 0, NullsFirst: k&2 == 0}, {Expr: ref(colInt)}}
		want := naiveOutput(t, leaf.Output, rows)
		slices.SortStableFunc(want, func(a, b []column.Value) int { return naiveOrder(leaf.OrderBy, a, b) })
		batches, _, err := runLeaf(t, New(Config{Workers: -1}), leaf, []segment.Segment{seg}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		compareTexts(t, fmt.Sprint("limit ", leaf.Limit), texts(batchRowsOf(batches)), texts(want[:leaf.Limit]))
	}
}
