package exec

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/segment"
)

// TestPartitionTopNMetamorphic checks that a leaf emits the top rows of each partition and no
// spurious rows.
func TestPartitionTopNMetamorphic(t *testing.T) {
	given, all := 0, 0
	for seed := range testutil.ScaleFlag("seeds", 10, 40**seeds) {
		jf := newJoinFixture(t, uint64(seed)+9000)
		top := &plan.PartitionTopN{Rows: int64(1 + jf.g.r.IntN(4)), Ties: jf.g.chance(0.5)}
		for range jf.g.r.IntN(3) {
			k := plan.SortKey{Expr: jf.shift(jf.g.key()), Desc: jf.g.chance(0.5), NullsFirst: jf.g.chance(0.5)}
			top.OrderBy = append(top.OrderBy, k)
			jf.leaf.Output = append(jf.leaf.Output, k.Expr)
		}
		for range jf.g.r.IntN(3) {
			top.PartitionBy = append(top.PartitionBy, jf.shift(jf.g.key()))
		}
		jf.leaf.Output = append(jf.leaf.Output, top.PartitionBy...)
		jf.leaf.First = top
		rows, err := naiveRows(jf.leafWithoutJoins(), jf.rows)
		if err != nil {
			t.Fatal(err)
		}
		out := naiveOutput(t, jf.leaf.Output, rows)
		slices.SortStableFunc(out, func(a, b []column.Value) int { return naiveOrder(top.OrderBy, a, b) })
		left := map[string]int{} // multiset of input rows
		for _, row := range texts(out) {
			left[row]++
		}
		for _, e := range joinEngines() {
			batches, _, err := runLeaf(t, e, jf.leaf, jf.segs, Options{})
			if err != nil {
				t.Fatal(err)
			}
			got := map[string]int{}
			for _, row := range texts(batchRowsOf(batches)) {
				if got[row]++; got[row] > left[row] {
					t.Fatalf("seed %d %s: unexpected row %s", seed, jf.text(), row)
				}
				given++
			}
			all += len(out)
			checkPartitionTopN(t, fmt.Sprintf("seed %d %s", seed, jf.text()), top, out, got)
		}
	}
	if given >= all {
		t.Errorf("%d of %d rows were returned", given, all)
	}
}

// checkPartitionTopN checks that got includes the top rows of each partition. Rows hold sort keys,
// then partition keys.
func checkPartitionTopN(t *testing.T, name string, top *plan.PartitionTopN, sorted [][]column.Value, got map[string]int) {
	t.Helper()
	type part struct {
		key  []column.Value
		rows int64
		last []column.Value
	}
	var parts []*part
	same := func(a, b column.Value) bool { return a.Null && b.Null || !a.Null && !b.Null && naiveCompare(a, b) == 0 }
	need := map[string]int{}
	for _, row := range sorted {
		key := row[len(top.OrderBy):]
		i := slices.IndexFunc(parts, func(p *part) bool { return slices.EqualFunc(p.key, key, same) })
		if i < 0 {
			i = len(parts)
			parts = append(parts, &part{key: key})
		}
		p := parts[i]
		if p.rows >= top.Rows && !(top.Ties && naiveOrder(top.OrderBy, p.last, row) == 0) {
			continue
		}
		if p.rows++; p.rows <= top.Rows {
			p.last = row
		}
		text := texts([][]column.Value{row})[0]
		if need[text]++; need[text] > got[text] {
			t.Fatalf("%s: first %d (ties %v): no row %s", name, top.Rows, top.Ties, text)
		}
	}
}

// TestPartitionTopNSkipsBlocks checks that a per-partition top-N skips blocks without losing rare
// partitions. The rows are roughly ordered by time and have ties. Two partition keys, one of them
// NULL, occur only once.
func TestPartitionTopNSkipsBlocks(t *testing.T) {
	testutil.SlowUnlessRace(t)
	const n = 2*segment.BlockRows + 5000
	r := rand.New(rand.NewPCG(1, 1))
	cols := leafCols()
	var segs []segment.Segment
	byKey := map[int64][]int64{} // timestamps by partition key; key -1 stands for NULL
	for k := range 4 {
		keys, times := column.New(schema.Int32, n), column.New(schema.Timestamp, n)
		for i := range n {
			key, at := r.Int64N(300), int64((k-2)*n+i+r.IntN(9000))/500
			if i == n/2 && k == 1 {
				key = 300
			}
			if i == n/2 && k == 2 {
				key = -1
				keys.AppendNull()
			} else {
				keys.Append(column.IntValue(schema.Int32, key))
			}
			times.Append(column.IntValue(schema.Timestamp, at))
			byKey[key] = append(byKey[key], at)
		}
		segs = append(segs, testseg.New(fmt.Sprint("s", k), n,
			testseg.Col{ID: cols[colInt].ID, Name: "key", Vec: keys, Dict: true, Sorted: k%2 == 0},
			testseg.Col{ID: cols[colTime].ID, Name: "at", Vec: times, Zones: true}))
	}
	for variant := range 12 {
		desc := variant&1 != 0
		top := &plan.PartitionTopN{Rows: []int64{1, 2, 20}[variant/4], Ties: variant&2 != 0,
			PartitionBy: []plan.Expr{ref(colInt)}, OrderBy: []plan.SortKey{{Expr: ref(colTime), Desc: desc}}}
		leaf := &plan.Leaf{Cols: cols, Limit: -1, Output: []plan.Expr{ref(colInt), ref(colTime)}, First: top}
		for i, e := range joinEngines() {
			batches, st, err := runLeaf(t, e, leaf, segs, Options{})
			if err != nil {
				t.Fatal(err)
			}
			got := map[int64][]int64{}
			for _, row := range batchRowsOf(batches) {
				if row[0].Null {
					row[0].I = -1
				}
				got[row[0].I] = append(got[row[0].I], row[1].I)
			}
			for key, times := range byKey {
				if got, want := firstValues(got[key], top), firstValues(times, top); !slices.Equal(got, want) {
					t.Fatalf("variant %d, key %d: got %v, want %v", variant, key, got, want)
				}
			}
			if serial := i == 0; serial && st.DocsScanned > 3*n {
				t.Errorf("variant %d: scanned %d of %d rows", variant, st.DocsScanned, 4*n)
			}
		}
	}

	// A remote server skips blocks only if the leaf has no row policy.
	for _, hasPolicy := range []bool{false, true} {
		raw, err := fragcodec.Encode(&plan.Fragment{Leaf: &plan.Leaf{
			Table: &schema.Table{Name: "t"}, Cols: cols, Limit: -1, Output: []plan.Expr{ref(colInt)}, HasPolicy: hasPolicy,
			First: &plan.PartitionTopN{Rows: 1, PartitionBy: []plan.Expr{ref(colInt)}, OrderBy: []plan.SortKey{{Expr: ref(colTime)}}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		remote, err := fragcodec.Decode(raw)
		if err != nil {
			t.Fatal(err)
		}
		_, st, err := runLeaf(t, joinEngines()[0], remote.Leaf, segs, Options{})
		if err != nil || (st.DocsScanned == 4*n) != hasPolicy {
			t.Errorf("policy %t: scanned %d of %d rows: %v", hasPolicy, st.DocsScanned, 4*n, err)
		}
	}
}

// TestPartitionTopNWithManyTies checks that ties take linear time and respect the memory limit.
func TestPartitionTopNWithManyTies(t *testing.T) {
	const n = 300_000
	v := column.New(schema.Int32, n)
	for range n {
		v.Append(column.IntValue(schema.Int32, 7))
	}
	leaf := &plan.Leaf{Cols: leafCols(), Limit: -1, Output: []plan.Expr{ref(colInt)},
		First: &plan.PartitionTopN{Rows: 1, Ties: true, OrderBy: []plan.SortKey{{Expr: ref(colInt)}}}}
	segs := []segment.Segment{testseg.New("s", n, testseg.Col{ID: leaf.Cols[colInt].ID, Name: "v", Vec: v})}
	for _, limit := range []int64{0, 8 << 20} {
		batches, _, err := runLeaf(t, New(Config{Workers: -1}), leaf, segs, Options{MemoryLimit: limit})
		rows := 0
		for _, b := range batches {
			rows += b.N
		}
		if err != nil || rows != n {
			t.Errorf("memory limit %d: %d rows, error %v", limit, rows, err)
		}
	}
}

// TestPartitionTopNWithManyKeys covers the cutoffFilter, with ties and with NULLs, whose abbreviated
// key equals that of the largest value.
func TestPartitionTopNWithManyKeys(t *testing.T) {
	testutil.SlowUnlessRace(t)
	const n, partitions, null = 400_000, 15_000, math.MaxUint64
	r := rand.New(rand.NewPCG(1, 2))
	keys, times := column.New(schema.Int32, n), column.New(schema.Timestamp, n)
	for i := range n {
		keys.Append(column.IntValue(schema.Int32, int64(i%partitions)))
		if times.Append(column.IntValue(schema.Timestamp, math.MaxInt64-r.Int64N(int64(1+i%4*(i%5))))); r.IntN(5) == 0 {
			times.SetNull(i)
		}
	}
	cols := leafCols()
	for variant := range 8 {
		seg := testseg.New("s", n, testseg.Col{ID: cols[colInt].ID, Name: "key", Vec: keys, Dict: variant%3 > 0},
			testseg.Col{ID: cols[colTime].ID, Name: "at", Vec: times})
		desc := variant&1 != 0
		topN := &plan.PartitionTopN{Rows: []int64{1, 3}[variant/4], Ties: variant&2 != 0,
			PartitionBy: []plan.Expr{ref(colInt)}, OrderBy: []plan.SortKey{{Expr: ref(colTime), Desc: desc, NullsFirst: desc}}}
		top := func(batches ...*column.Batch) [][]uint64 {
			byKey := make([][]uint64, partitions)
			for _, b := range batches {
				for i, key := range b.Cols[0].Int32s[:b.N] {
					at := uint64(b.Cols[1].Int64s[i])
					if b.Cols[1].IsNull(i) {
						at = null
					}
					byKey[key] = append(byKey[key], at)
				}
			}
			for key, all := range byKey {
				byKey[key] = firstValues(all, topN)
			}
			return byKey
		}
		leaf := &plan.Leaf{Cols: cols, Limit: -1, Output: []plan.Expr{ref(colInt), ref(colTime)}, First: topN}
		batches, _, err := runLeaf(t, New(Config{}), leaf, []segment.Segment{seg}, Options{})
		if err != nil || !slices.EqualFunc(top(batches...), top(&column.Batch{N: n, Cols: []*column.Vector{keys, times}}), slices.Equal) {
			t.Errorf("variant %d: wrong rows; error %v", variant, err)
		}
	}
}

// firstValues sorts the values of one partition and returns those that top selects.
func firstValues[T cmp.Ordered](vals []T, top *plan.PartitionTopN) []T {
	if slices.Sort(vals); top.OrderBy[0].Desc {
		slices.Reverse(vals)
	}
	end := min(int(top.Rows), len(vals))
	for top.Ties && end < len(vals) && vals[end] == vals[end-1] {
		end++
	}
	return vals[:end]
}

// TestLatestRowsAreScannedFirst checks that a query for the latest row per key scans each block
// backward. Every key recurs in several chunks of the block, so a forward scan would emit a new
// latest row for it again and again.
func TestLatestRowsAreScannedFirst(t *testing.T) {
	const n, partitions = segment.BlockRows - 100, 10_000
	keys, times := column.New(schema.Int32, n), column.New(schema.Timestamp, n)
	for i := range int64(n) {
		keys.Append(column.IntValue(schema.Int32, i%partitions-500))
		times.Append(column.IntValue(schema.Timestamp, i))
	}
	cols := leafCols()
	seg := testseg.New("s", n, testseg.Col{ID: cols[colInt].ID, Name: "key", Vec: keys}, testseg.Col{ID: cols[colTime].ID, Name: "at", Vec: times})
	for want, filter := range map[int]plan.Expr{
		partitions:       nil,
		partitions - 500: call(compareFunc(">=", schema.Int32), ref(colInt), konst(column.IntValue(schema.Int32, 0))),
	} {
		leaf := &plan.Leaf{Cols: cols, Limit: -1, Filter: filter, Output: []plan.Expr{ref(colTime)},
			First: &plan.PartitionTopN{Rows: 1, PartitionBy: []plan.Expr{ref(colInt)}, OrderBy: []plan.SortKey{{Expr: ref(colTime), Desc: true}}}}
		batches, _, err := runLeaf(t, New(Config{Workers: -1}), leaf, []segment.Segment{seg}, Options{})
		rows := batchRowsOf(batches)
		if err != nil || len(rows) != want || slices.ContainsFunc(rows, func(row []column.Value) bool { return row[0].I < n-partitions }) {
			t.Errorf("got %d rows, want the latest %d; error %v", len(rows), want, err)
		}
	}
}
