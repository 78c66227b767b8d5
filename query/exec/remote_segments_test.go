package exec

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// remoteStore serves sealed segment files through a block cache.
type remoteStore struct {
	cache   *blockcache.Cache
	remotes []*immutable.Remote
	session *blockcache.Session
	// before, unless nil, is called by each request and may fail it.
	before func(context.Context) error
}

func newRemoteStore(t *testing.T, memory int64, segs ...segment.Segment) *remoteStore {
	t.Helper()
	s := &remoteStore{cache: blockcache.New(blockcache.Config{MemoryBytes: memory})}
	for _, seg := range segs {
		file := seg.(*immutable.Segment).Raw()
		o := &blockcache.Object{Name: seg.Metadata().Name, Counters: &blockcache.Counters{}, Read: func(ctx context.Context, off int64, p []byte) error {
			if copy(p, file[off:]); s.before != nil {
				return s.before(ctx)
			}
			return nil
		}}
		r, err := immutable.OpenRemote(s.cache.Session(t.Context()), o, uint64(len(file)))
		if err != nil {
			t.Fatal(err)
		}
		s.remotes = append(s.remotes, r)
	}
	t.Cleanup(func() {
		if s.cache.Close(); s.cache.Stats().PinnedBytes != 0 {
			t.Errorf("leaves that have ended hold %d bytes", s.cache.Stats().PinnedBytes)
		}
	})
	return s
}

// views starts a new block cache session and returns the remote segments bound to it.
func (s *remoteStore) views(ctx context.Context) (segs []segment.Segment) {
	s.session = s.cache.Session(ctx)
	for _, r := range s.remotes {
		segs = append(segs, r.View(s.session))
	}
	return segs
}

// TestRemoteMetamorphic queries three remote segments and a consuming segment. It alternates
// between a large block cache and one so small that the remote segments must be processed one at a
// time.
func TestRemoteMetamorphic(t *testing.T) {
	trees := 0
	for seed := range seedCount() {
		g := newGen(uint64(seed) + 9000)
		rows := g.table(4 + g.r.IntN(3000))
		g.shape(rows)
		table := g.storedTable()
		g.starTrees(table)
		part := func(i int) []segment.Segment {
			return store(t, table, fmt.Sprint("s", i), rows[i*len(rows)/4:(i+1)*len(rows)/4])
		}
		far := newRemoteStore(t, []int64{1 << 10, 64 << 20}[seed%2], part(0)[1], part(1)[1], part(2)[1])
		segs := append(far.views(t.Context()), part(3)[0])
		e := parallelEngine()
		e.forceTrees = true
		for q := range 8 {
			leaf := g.treeLeaf(table)
			if q%2 == 0 {
				leaf = &plan.Leaf{
					Cols:      leafCols(),
					Filter:    g.filter(),
					Aggregate: true,
					Limit:     -1,
					GroupBy:   []plan.Expr{g.key()}[:q/2%2],
					Aggs:      []plan.AggCall{g.aggregation()},
				}
			}
			want, err := naiveAggregate(leaf, rows)
			if err != nil {
				t.Fatal(err)
			}
			for range 2 { // the second run uses the result cache
				compareTexts(t, fmt.Sprintf("seed %d query %d (%s)", seed, q, leafText(leaf)), merged(t, e, leaf, segs), want)
			}
			trees += treesUsed(t, e, leaf, segs[0], map[string]string{"result_cache": "off"})
		}
		checkStoredTopN(t, g, rows, map[string][]segment.Segment{"remote": segs})
		checkRemoteRows(t, g, rows, segs)
	}
	if trees == 0 {
		t.Error("no star-tree of a remote segment was used")
	}
}

// A top-N reads its output after the cache has evicted the columns that it sorted by.
func TestRemoteNullsSurviveEviction(t *testing.T) {
	g := newGen(1)
	rows := g.table(2000)
	for i, row := range rows {
		row[colLong] = column.Value{Type: schema.Int64, I: int64(i) * 1_000_000_007, Null: i%2 == 0}
	}
	table := g.storedTable()
	table.Config.Indexing = schema.IndexingConfig{NoDictionary: []string{table.Schema.Fields[colLong].Name}}
	far := newRemoteStore(t, 1<<10, store(t, table, "s", rows)[1])
	leaf := &plan.Leaf{Cols: leafCols(), Output: []plan.Expr{ref(colLong)}, OrderBy: []plan.SortKey{{Expr: ref(colLong), NullsFirst: true}}, Limit: 2}
	batches, _, err := runLeaf(t, parallelEngine(), leaf, far.views(t.Context()), Options{})
	if err != nil {
		t.Fatal(err)
	}
	compareTexts(t, "top-n", texts(batchRowsOf(batches)), []string{"NULL", "NULL"})
}

func checkRemoteRows(t *testing.T, g *gen, rows [][]column.Value, segs []segment.Segment) {
	t.Helper()
	leaf := &plan.Leaf{Cols: leafCols(), Filter: g.filter(), Limit: -1, Output: []plan.Expr{g.key()}}
	for c := range tableTypes {
		if c != colDecimal {
			// The decimal column is left out, because a dictionary stores equal values such as 1.0
			// and 1.00 only once, which changes how they print.
			leaf.Output = append(leaf.Output, ref(c))
		}
	}
	passed, err := naiveRows(leaf, rows)
	if err != nil {
		t.Fatal(err)
	}
	batches, _, err := runLeaf(t, parallelEngine(), leaf, segs, Options{})
	if err != nil {
		t.Fatal(err)
	}
	want := slices.Sorted(slices.Values(texts(naiveOutput(t, leaf.Output, passed))))
	compareTexts(t, leafText(leaf), slices.Sorted(slices.Values(texts(batchRowsOf(batches)))), want)
	checkLimit(t, leaf, segs, want)
}

const wideRows = 8 * segment.BlockRows

// wideSegments returns n sealed segments with three columns: a low-cardinality integer, a random
// 40-bit integer and an ascending timestamp.
func wideSegments(t *testing.T, n int) (segs []segment.Segment) {
	table := &schema.Table{ID: 1, Name: "t", Schema: &schema.Schema{Name: "t"}, Config: &schema.TableConfig{}}
	for _, c := range []int{colInt, colLong, colTime} {
		table.Schema.Fields = append(table.Schema.Fields, schema.Field{ID: uint32(c + 1), Name: fmt.Sprint("c", c), Type: tableTypes[c]})
	}
	table.Config.Indexing.NoDictionary = []string{"c1", "c5"}
	g := newGen(1)
	for s := range n {
		b := &column.Batch{N: wideRows}
		for _, f := range table.Schema.Fields {
			b.Cols = append(b.Cols, column.New(f.Type, wideRows))
			b.Cols[len(b.Cols)-1].Resize(wideRows)
		}
		for i := range wideRows {
			b.Cols[0].Int32s[i], b.Cols[1].Int64s[i], b.Cols[2].Int64s[i] = g.r.Int32N(100), g.r.Int64N(1<<40), int64(s*wideRows+i)<<20+g.r.Int64N(1<<20)
		}
		fs, name := vfs.NewMem(), fmt.Sprint("wide", s)
		if _, err := build.FromBatches(t.Context(), fs, name, []*column.Batch{b}, build.Config{Table: table, Meta: &segment.Metadata{Name: name}}); err != nil {
			t.Fatal(err)
		}
		seg, err := immutable.Open(fs, name, immutable.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(seg.Release)
		segs = append(segs, seg)
	}
	return segs
}

func TestRemoteReads(t *testing.T) {
	testutil.Slow(t)
	local := wideSegments(t, 3)
	sum, _, err := agg.Resolve("sum", []schema.Type{schema.Int64}, false, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	summed := func(filter plan.Expr) *plan.Leaf {
		return &plan.Leaf{Cols: leafCols(), Filter: filter, Aggregate: true, Limit: -1, Aggs: []plan.AggCall{{Spec: sum, Args: []plan.Expr{ref(colLong)}}}}
	}
	timeIs := func(op string, row int64) plan.Expr {
		f, _, err := builtins.Resolve(op, []schema.Type{schema.Timestamp, schema.Timestamp}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		return call(f, ref(colTime), konst(column.IntValue(schema.Timestamp, row<<20)))
	}
	answer := func(leaf *plan.Leaf, segs []segment.Segment) []string {
		batches, _, err := runLeaf(t, New(Config{Workers: -1}), leaf, segs, Options{})
		if err != nil {
			t.Fatal(err)
		}
		return texts(batchRowsOf(batches))
	}
	// A block takes 320 kB in the random number column and 170 kB in the time column.
	f := func(what string, leaf *plan.Leaf, requests, kB int64) {
		t.Helper()
		far := newRemoteStore(t, 256<<20, local...)
		compareTexts(t, what, answer(leaf, far.views(t.Context())), answer(leaf, local))
		if n, bytes := far.session.Requests.Load(), far.session.Fetched.Load(); n > requests || bytes > kB<<10 {
			t.Errorf("%s: %d requests for %d kB, want at most %d for %d", what, n, bytes>>10, requests, kB)
		}
		if answer(leaf, far.views(t.Context())); leaf.Limit < 0 && far.session.Requests.Load() != 0 {
			t.Errorf("%s: %d requests the second time", what, far.session.Requests.Load())
		}
	}
	all := []plan.Expr{ref(colInt), ref(colLong), ref(colTime)}
	f("a column", summed(nil), 3, 7800)
	f("a bound that all rows meet", summed(timeIs(">=", 0)), 3, 7800)
	f("a part of one block", summed(timeIs(">=", 3*wideRows-1000)), 5, 800)
	f("the latest rows", &plan.Leaf{Cols: leafCols(), Output: all, OrderBy: []plan.SortKey{{Expr: ref(colTime), Desc: true}}, Limit: 5}, 7, 2200)
	f("any rows", &plan.Leaf{Cols: leafCols(), Output: all, Limit: 5}, 4, 1200)

	t.Run("a cache of a tenth", func(t *testing.T) {
		const memory = 1 << 20
		far := newRemoteStore(t, memory, local...)
		far.before = func(context.Context) error {
			// Allow some overshoot, because the data of two running morsels alone exceeds the
			// cache.
			if n := far.cache.Stats().MemoryBytes; n > 3*memory {
				return fmt.Errorf("%d bytes in memory", n)
			}
			return nil
		}
		compareTexts(t, "sum", answer(summed(nil), far.views(t.Context())), answer(summed(nil), local))
		if n := far.session.Fetched.Load(); n > 7900<<10 {
			t.Errorf("%d kB were fetched", n>>10)
		}
	})
	t.Run("failures", func(t *testing.T) {
		for _, leaf := range []*plan.Leaf{summed(timeIs(">=", 5)), {Cols: leafCols(), Output: all, OrderBy: []plan.SortKey{{Expr: ref(colLong)}}, Limit: 5}} {
			checkRemoteFailures(t, leaf, local)
		}
	})
}

// checkRemoteFailures injects an error, and a cancellation, at each request in turn.
func checkRemoteFailures(t *testing.T, leaf *plan.Leaf, local []segment.Segment) {
	away := errors.New("away")
	for n, failed := int64(1), true; failed; n++ {
		for _, hangs := range []bool{true, false} {
			far := newRemoteStore(t, 256<<20, local...)
			ctx, cancel := context.WithCancelCause(t.Context())
			segs, turn := far.views(ctx), make(chan int64, 1)
			turn <- 1
			far.before = func(ctx context.Context) error {
				i := <-turn
				if turn <- i + 1; i != n {
					return nil
				}
				if hangs {
					cancel(away)
					<-ctx.Done()
				}
				return away
			}
			_, _, err := runLeaf(t, parallelEngine(), leaf, segs, Options{})
			cancel(nil)
			far.cache.Close()
			if failed = <-turn > n; err != nil && !errors.Is(err, away) || failed && err == nil && leaf.Aggregate {
				t.Fatalf("request %d fails: %v", n, err)
			}
		}
	}
}
