package exec

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// The table of requests is large enough for its columns to have stripes, and its dictionaries blocks.
const requestSegments, requestRows = 4, 3*segment.BlockRows - 1000

const (
	reqAt      = iota // ascending
	reqAmount         // scattered, unique
	reqID             // a plain dictionary
	reqURL            // a packed dictionary, with NULLs
	reqUser           // a dictionary of integers
	reqName           // derived from reqUser
	reqCountry        // a small dictionary
)

var requestCols = []plan.LeafCol{
	{ID: 1, Name: "at", Type: schema.Int64}, {ID: 2, Name: "amount", Type: schema.Int64}, {ID: 3, Name: "id", Type: schema.Text},
	{ID: 4, Name: "url", Type: schema.Text}, {ID: 5, Name: "user", Type: schema.Int64}, {ID: 6, Name: "name", Type: schema.Text},
	{ID: 7, Name: "country", Type: schema.Int64},
}

func requestValue(col, row int) column.Value {
	const spread = 0x9e3779b97f4a7c15
	h := uint64(row+1) * spread
	h = (h ^ h>>32) * spread
	user := (h >> 20 % 45_000) * spread
	switch col {
	case reqAt:
		return column.IntValue(schema.Int64, int64(row)<<10+int64(h>>54))
	case reqAmount:
		return column.IntValue(schema.Int64, int64(h>>1))
	case reqID:
		return column.BytesValue(schema.Text, fmt.Appendf(nil, "%016x%016x", h, (h^h>>29)*spread))
	case reqURL:
		return column.Value{Type: schema.Text, B: fmt.Appendf(nil, "https://example.org/pages/%d/%x", h>>60, h>>8%90_000*spread), Null: row%50 == 9}
	case reqUser:
		return column.IntValue(schema.Int64, int64(user>>1))
	case reqName:
		return column.BytesValue(schema.Text, fmt.Appendf(nil, "%016x", user*spread))
	}
	return column.IntValue(schema.Int64, int64(h>>40%200))
}

var requestTable = sync.OnceValues(func() (segs []segment.Segment, err error) {
	table := &schema.Table{ID: 1, Name: "t", Schema: &schema.Schema{Name: "t"}, Config: &schema.TableConfig{}}
	for _, c := range requestCols {
		table.Schema.Fields = append(table.Schema.Fields, schema.Field{ID: c.ID, Name: c.Name, Type: c.Type})
	}
	for s := range requestSegments {
		var cols []*column.Vector
		for i, c := range requestCols {
			cols = append(cols, column.New(c.Type, requestRows))
			for row := range requestRows {
				cols[i].Append(requestValue(i, s*requestRows+row))
			}
		}
		fs, name := vfs.NewMem(), fmt.Sprint("requests", s)
		cfg := build.Config{Table: table, Meta: &segment.Metadata{Name: name}}
		if _, err := build.FromBatches(context.Background(), fs, name, []*column.Batch{{N: requestRows, Cols: cols}}, cfg); err != nil {
			return nil, err
		}
		seg, err := immutable.Open(fs, name, immutable.Options{})
		if err != nil {
			return nil, err
		}
		segs = append(segs, seg)
	}
	return segs, nil
})

func requestRef(col int) plan.Expr {
	return &plan.ColRef{Index: col, Name: requestCols[col].Name, Typ: requestCols[col].Type}
}

func requestCompare(t *testing.T, col int, op string, v column.Value) plan.Expr {
	f, _, err := builtins.Resolve(op, []schema.Type{v.Type, v.Type}, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	v.Null = false
	return call(f, requestRef(col), konst(v))
}

func requestIn(col int, rows ...int) plan.Expr {
	list := column.New(requestCols[col].Type, len(rows))
	for _, row := range rows {
		if v := requestValue(col, row); !v.Null {
			list.Append(v)
		}
	}
	return &plan.In{Arg: requestRef(col), List: list}
}

// selectRequests returns a leaf that outputs all columns. The last sort key must be unique.
func selectRequests(filter plan.Expr, limit int64, descending ...int) *plan.Leaf {
	leaf := &plan.Leaf{Cols: slices.Clone(requestCols), Filter: filter, Limit: limit}
	for i := range requestCols {
		leaf.Output = append(leaf.Output, requestRef(i))
	}
	for _, col := range descending {
		leaf.OrderBy = append(leaf.OrderBy, plan.SortKey{Expr: requestRef(col), Desc: true})
	}
	return leaf
}

func sortedRows(t *testing.T, e *Engine, leaf *plan.Leaf, segs []segment.Segment) ([]string, error) {
	opt := Options{}
	if leaf.Aggregate {
		opt.Pushdown = &plan.GroupPushdown{Limit: -1}
	}
	batches, _, err := runLeaf(t, e, leaf, segs, opt)
	return slices.Sorted(slices.Values(texts(batchRowsOf(batches)))), err
}

// TestColdReads counts the bytes and the sequential round trips of queries on an empty block cache.
// Every request takes one second of virtual time.
func TestColdReads(t *testing.T) {
	testutil.Slow(t)
	local, err := requestTable()
	if err != nil {
		t.Fatal(err)
	}
	if m := local[0].Metadata(); m.Columns[reqName].Encoding != segment.EncodingDerived {
		t.Fatalf("the encodings are not as intended: %+v", m.Columns)
	}
	f := func(what string, leaf *plan.Leaf, roundTrips int, kB int64) {
		want, err := sortedRows(t, New(Config{Workers: -1}), leaf, local)
		if err != nil || len(want) == 0 {
			t.Fatalf("%s: %d rows, %v", what, len(want), err)
		}
		for _, workers := range []int{-1, 3} {
			synctest.Test(t, func(t *testing.T) {
				far, e := newRemoteStore(t, 256<<20, local...), New(Config{Workers: workers})
				e.helpers.Inline = 0
				far.before = func(context.Context) error { time.Sleep(time.Second); return nil }
				start := time.Now()
				got, err := sortedRows(t, e, leaf, far.views(t.Context()))
				if err != nil {
					t.Fatalf("%s: %v", what, err)
				}
				compareTexts(t, what, got, want)
				n, bytes := int(time.Since(start)/time.Second), far.session.Fetched.Load()
				if t.Logf("%s: %d round trips, %d requests, %d kB", what, n, far.session.Requests.Load(), bytes/1000); n > roundTrips || bytes > kB*1000 {
					t.Errorf("%s: want at most %d round trips and %d kB", what, roundTrips, kB)
				}
			})
		}
	}
	const row = 2*requestRows + 100_000
	is := func(col int) plan.Expr { return requestCompare(t, col, "=", requestValue(col, row)) }
	f("a row by time", selectRequests(is(reqAt), -1), 4, 2000)
	f("a row by id", selectRequests(is(reqID), -1), 4, 3000)
	f("a row by id, with a limit", selectRequests(is(reqID), 1), 4, 3000)
	f("a row of each segment", selectRequests(requestIn(reqID, 5, requestRows+70_000, row, 4*requestRows-1), -1), 4, 10_000)
	f("any rows", selectRequests(nil, 3), 2, 3000)
	many := selectRequests(requestCompare(t, reqAt, "<", requestValue(reqAt, 70_000)), -1)
	many.Output = many.Output[reqID : reqURL+1]
	f("many rows, with whole dictionaries", many, 3, 11_000)
	f("the latest 10", selectRequests(nil, 10, reqAt), 4, 6000)
	f("the top 10", selectRequests(nil, 10, reqAmount), 4, 20_000)
	f("the latest 10 of a user", selectRequests(is(reqUser), 10, reqAt), 4, 20_000)
}

// randomRequestLeaf returns a projection, top-N or aggregation whose filter mostly selects few rows.
func randomRequestLeaf(t *testing.T, r *rand.Rand) *plan.Leaf {
	row := func() int { return r.IntN(requestSegments*requestRows + 50_000) } // some values are absent
	var condition func(depth int) plan.Expr
	condition = func(depth int) plan.Expr {
		col := r.IntN(len(requestCols))
		switch kind := r.IntN(4 + 3*depth); kind {
		case 0:
			return requestCompare(t, col, "=", requestValue(col, row()))
		case 1:
			return requestIn(col, row(), row(), row(), row())
		case 2:
			col = []int{reqID, reqURL, reqName}[r.IntN(3)]
			return requestCompare(t, col, "~~", column.BytesValue(schema.Text, fmt.Appendf(nil, "%s%03x%%", []string{"", "%"}[r.IntN(2)], r.IntN(1<<12))))
		case 3:
			from := row()
			return &plan.And{Args: []plan.Expr{
				requestCompare(t, reqAt, ">=", requestValue(reqAt, from)), requestCompare(t, reqAt, "<", requestValue(reqAt, from+1<<r.IntN(18))),
			}}
		case 4:
			return &plan.Or{Args: []plan.Expr{condition(0), condition(0)}}
		}
		return &plan.And{Args: []plan.Expr{condition(0), &plan.Not{Arg: requestCompare(t, col, opNames[r.IntN(6)], requestValue(col, row()))}}}
	}
	leaf := selectRequests(condition(1), -1)
	r.Shuffle(len(leaf.Output), func(i, j int) { leaf.Output[i], leaf.Output[j] = leaf.Output[j], leaf.Output[i] })
	leaf.Output = leaf.Output[:1+r.IntN(len(leaf.Output))]
	switch r.IntN(4) {
	case 0:
		leaf.Limit, leaf.OrderBy = 1<<r.IntN(15), selectRequests(nil, 0, r.IntN(len(requestCols)), reqAmount).OrderBy
	case 1:
		leaf.Aggregate, leaf.GroupBy, leaf.Aggs, leaf.Output = true, leaf.Output[:1], []plan.AggCall{aggOf(t, "max", requestRef(r.IntN(len(requestCols))))}, nil
	case 2:
		leaf.Limit = 1 << r.IntN(15)
	}
	if r.IntN(4) == 0 {
		keys := column.New(schema.Int64, 0)
		for range 300 {
			keys.Append(requestValue(reqCountry, row()))
		}
		table := join.Build(&column.Batch{N: keys.N, Cols: []*column.Vector{keys}}, []int{0})
		leaf.Joins = []plan.LeafJoin{{Kind: plan.JoinInner, Keys: []plan.Expr{requestRef(reqCountry)}, BuildKeys: []int{0}, Table: table}}
	}
	return leaf
}

// TestColdReadsMatchLocal runs random leaves on local and on remote segments. It then repeats each
// leaf with a failing request, which must cause an error unless the result is complete.
func TestColdReadsMatchLocal(t *testing.T) {
	testutil.Slow(t)
	local, err := requestTable()
	if err != nil {
		t.Fatal(err)
	}
	away, failures := errors.New("away"), 0
	for seed := range uint64(max(40, seedCount())) {
		r := rand.New(rand.NewPCG(seed, 45))
		leaf := randomRequestLeaf(t, r)
		all, anyRows := *leaf, leaf.Limit >= 0 && leaf.OrderBy == nil
		if anyRows {
			all.Limit = -1
		}
		want, err := sortedRows(t, parallelEngine(), &all, local)
		if err != nil {
			t.Fatal(err)
		}
		memory, failing := []int64{4 << 20, 256 << 20}[r.IntN(2)], int64(0)
		for range 2 {
			what, far := fmt.Sprintf("seed %d, failing request %d (%s)", seed, failing, leafText(leaf)), newRemoteStore(t, memory, local...)
			var requests atomic.Int64
			far.before = func(context.Context) error {
				if requests.Add(1) == failing {
					return away
				}
				return nil
			}
			got, err := sortedRows(t, parallelEngine(), leaf, far.views(t.Context()))
			far.cache.Close()
			switch {
			case errors.Is(err, away):
				failures++
			case err != nil:
				t.Fatalf("%s: %v", what, err)
			case !anyRows:
				compareTexts(t, what, got, want)
			case len(got) != min(int(leaf.Limit), len(want)):
				t.Fatalf("%s: %d of %d rows", what, len(got), len(want))
			case slices.ContainsFunc(got, func(row string) bool { _, ok := slices.BinarySearch(want, row); return !ok }):
				t.Fatalf("%s: a row is not in the table", what)
			}
			failing = 1 + r.Int64N(max(requests.Load(), 1))
		}
	}
	if failures == 0 {
		t.Error("no failed request caused an error")
	}
}

// TestDictionariesReadOnDemandFitBudget checks that a wave leaves room for the dictionaries that are
// not loaded with their segments, but that the operator then reads in full.
func TestDictionariesReadOnDemandFitBudget(t *testing.T) {
	testutil.Slow(t)
	local, err := requestTable()
	if err != nil {
		t.Fatal(err)
	}
	const memory = 2 << 20
	computed := selectRequests(requestCompare(t, reqUser, "<", column.IntValue(schema.Int64, 1<<60)), -1)
	computed.Output = []plan.Expr{requestCompare(t, reqUser, ">", column.IntValue(schema.Int64, 1<<59))} // evaluated once per dictionary value
	passing := selectRequests(nil, -1)
	passing.Output = passing.Output[reqUser : reqUser+1]
	passing.First = &plan.PartitionTopN{PartitionBy: []plan.Expr{requestRef(reqAmount)}, Rows: 1} // unique, so rows pass through
	for what, leaf := range map[string]*plan.Leaf{"computed output": computed, "top-N per partition": passing} {
		far := newRemoteStore(t, memory, local...)
		views := far.views(t.Context())
		far.before = func(context.Context) error {
			var held int64
			for _, v := range views {
				held += segment.RemoteOf(v).Held()
			}
			if held > memory/4 {
				return fmt.Errorf("the segments hold %d bytes", held)
			}
			return nil
		}
		if _, _, err := runLeaf(t, New(Config{Workers: -1}), leaf, views, Options{}); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}
