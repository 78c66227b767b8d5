package routing

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/segment"
)

// changed returns the state after st in which segs are replaced or deleted.
func changed(st *clusterview.State, deleted bool, segs ...*pb.Segment) *clusterview.State {
	var changes []*pb.Change
	for _, seg := range segs {
		changes = append(changes, &pb.Change{Entity: &pb.Change_Segment{Segment: seg}, Deleted: deleted})
	}
	next := st.With(changes)
	next.Index++
	return next
}

// randomSegment returns one of 400 segments in a random state. Its statistics describe one row, except for
// some columns that it lacks.
func randomSegment(rng *rand.Rand, g *plantest.RandomFilters, servers []string) *pb.Segment {
	meta := &segment.Metadata{NumDocs: 1, HasTime: true, MinTime: rng.Int64N(100), MaxTime: 100}
	for i, v := range g.Row() {
		c := segment.ColumnMeta{ID: g.Cols[i].ID, Type: g.Cols[i].Type, HasRange: !v.Null, Min: v, Max: v}
		if v.Null {
			c.Nulls = 1
		}
		if rng.IntN(40) > 0 {
			meta.Columns = append(meta.Columns, c)
		}
	}
	seg := &pb.Segment{
		Name: fmt.Sprint("s", rng.IntN(400)), TableId: 1, Partition: uint32(rng.IntN(12) / 5), Status: pb.SegmentStatus_SEGMENT_DURABLE,
		Rows: uint64(rng.IntN(20)), ColumnStats: segment.EncodeStats(meta, nil), Replicas: servers[:2+rng.IntN(2)],
	}
	switch rng.IntN(30) {
	case 0:
		seg.Status, seg.Rows = pb.SegmentStatus_SEGMENT_CONSUMING, 0
	case 1:
		seg.Status = pb.SegmentStatus_SEGMENT_ENDED
	case 2:
		seg.Staged = true
	case 3:
		seg.RetiredMicros = 1
	case 4:
		seg.ColumnStats = nil
	case 5:
		seg.Serving = servers[1:2]
	}
	return seg
}

// survivors checks each segment of table 1 on its own, and returns those that the leaf must read.
func survivors(st *clusterview.State, leaf *plan.Leaf) (names []string, rows int64) {
	for name, seg := range st.Tables[1].Segments {
		stats := statsOf(seg)
		if clusterstate.Visible(seg) && (seg.Rows > 0 || !isCommitted(seg)) && (stats == nil || pruning.CanMatch(nil, leaf, pruning.StatsRanges(stats))) {
			names, rows = append(names, name), rows+int64(seg.Rows)
		}
	}
	return names, rows
}

// A router that follows random changes, and is asked about current and older states in any order, answers
// like a new router. It prunes exactly the segments that fail a check of their own statistics.
func TestUpdatedListingsEqualNewOnes(t *testing.T) {
	servers, pruned := []string{"a", "b", "c"}, 0
	for seed, cfg := range []*schema.TableConfig{
		{Selector: schema.SelectBalanced}, {Selector: schema.SelectReplicaGroup}, {Selector: schema.SelectStrictReplicaGroup}, {Upsert: &schema.UpsertConfig{}},
	} {
		rng, g := rand.New(rand.NewPCG(uint64(seed), 0)), plantest.NewRandomFilters(7)
		g.Cols[0].Missing = "1"
		states := []*clusterview.State{stateOf(servers)}
		def := &schema.Table{ID: 1, Name: "t", Config: cfg}
		states[0].Tables[1].Def = def
		health := silent()
		r := &Router{Health: func() *Health { return health() }, Load: func(id string) float64 { return float64(id[0]) }}
		for step := range testutil.Scale(8, 24) {
			segs := make([]*pb.Segment, 1+rng.IntN(80))
			for i := range segs {
				segs[i] = randomSegment(rng, g, servers)
			}
			latest := changed(states[step], rng.IntN(4) == 0, segs...)
			states = append(states, latest)
			if rng.IntN(2) == 0 {
				r.Follow(latest)
			}
			if rng.IntN(5) == 0 {
				health = silent(servers[rng.IntN(3)])
			}
			for _, st := range []*clusterview.State{states[rng.IntN(len(states))], latest} {
				asked, fresh := r, &Router{Health: r.Health, Load: r.Load}
				if rng.IntN(4) == 0 {
					asked = r.Fork(latest, 1)
				}
				for _, filter := range []plan.Expr{nil, g.Condition(1), g.Condition(2)} {
					leaf := &plan.Leaf{Table: def, Cols: g.Cols, Filter: filter}
					got, want := *route(t, asked, st, leaf), *route(t, fresh, st, leaf)
					if !reflect.DeepEqual(got, want) {
						t.Fatalf("seed %d, step %d:\ngot  %+v\nwant %+v", seed, step, got, want)
					}
					read := slices.Clone(got.Unserved)
					for _, asg := range got.Parts {
						read = append(read, asg.Segments...)
					}
					slices.Sort(read)
					if names, rows := survivors(st, leaf); !slices.Equal(read, names) || asked.Rows(nil, st, leaf) != rows || got.Total-got.Pruned != len(names) {
						t.Fatalf("seed %d, step %d, %s:\ngot  %v\nwant %v", seed, step, plan.ExprString(filter), read, names)
					}
					pruned += got.Pruned
				}
				a, b := asked.listings.of(st, 1), fresh.listings.of(st, 1)
				x, y := a.cachedColumn(g.Cols[1].ID), b.cachedColumn(g.Cols[1].ID)
				if a.counts != b.counts || !slices.Equal(a.servers, b.servers) || x.Nulls != y.Nulls || x.HasRange != y.HasRange {
					t.Fatalf("seed %d, step %d: got %+v and %+v, want %+v and %+v", seed, step, a.counts, x, b.counts, y)
				}
			}
		}
	}
	if pruned < 1000 {
		t.Errorf("only %d segments were pruned", pruned)
	}
}

func TestListingsOmitDroppedColumns(t *testing.T) {
	r := &Router{}
	f := func(name string, index uint64, wantMerged bool, next uint32, ids ...uint32) {
		t.Helper()
		def := &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{NextColumnID: next}}
		for _, id := range ids {
			def.Schema.Fields = append(def.Schema.Fields, schema.Field{ID: id})
		}
		st := changed(stateOf([]string{"a"}), false, ranged("low", 1, 2), ranged("high", 8, 9))
		st.Index, st.Tables[1].Def = index, def
		lst := r.listings.of(st, 1)
		if merged := lst.partitions[0].block(lst.dropped).column(3) != nil; merged != wantMerged {
			t.Errorf("%s: the listing has merged the column: %v", name, merged)
		}
		// A query of the past still finds its rows, although without pruning.
		if got, want := route(t, r, st, leafOf(equals(t, 1))).Pruned, map[bool]int{true: 1}[wantMerged]; got != want {
			t.Errorf("%s: %d segments were pruned, want %d", name, got, want)
		}
	}
	f("current", 10, true, 4, 1, 2, 3)
	f("dropped", 12, false, 4, 1, 2)
	f("older state", 11, true, 4, 1, 2, 3)
	f("added", 13, false, 5, 1, 2, 4)
	f("another column", 14, true, 5, 1, 3, 4)
	f("temporal", 15, false, 4, 1, 2, schema.OpColumnID)
}

// Nothing can cancel the decoding of statistics, so a filter on all columns of a wide table must not repeat it for each.
func TestWideFilterDecodesStatisticsOnce(t *testing.T) {
	const columns = 300
	meta, leaf, all := &segment.Metadata{NumDocs: 10}, leafOf(nil), &plan.And{}
	leaf.Cols, leaf.Filter = nil, all
	for i := range columns {
		meta.Columns = append(meta.Columns, segment.ColumnMeta{ID: uint32(i + 1), Type: schema.Int64, Nulls: 1})
		leaf.Cols = append(leaf.Cols, plan.LeafCol{ID: uint32(i + 1), Type: schema.Int64})
		all.Args = append(all.Args, &plan.IsNull{Arg: &plan.ColRef{Index: i, Typ: schema.Int64}})
	}
	seg := ranged("s", 0, 0)
	seg.ColumnStats = segment.EncodeStats(meta, nil)
	st, before := stateOf([]string{"a"}, seg), testutil.AllocatedBytes()
	if rows, bytes := new(Router).Rows(nil, st, leaf), testutil.AllocatedBytes()-before; rows != 10 || bytes > columns*20_000 {
		t.Errorf("found %d rows, and allocated %d bytes", rows, bytes)
	}
}

// The work of a selective query after a change grows only with the depth of the trees.
func TestCostFollowsTheChange(t *testing.T) {
	cost := func(n int) (ranges int, allocs float64) {
		st, r := stateOf([]string{"a", "b"}, replicated(n, everywhere("a", "b"))...), &Router{}
		leaf := leafOf(equals(t, 500))
		allocs = testing.AllocsPerRun(10, func() { // the first run, which lists the table, is not counted
			st = changed(st, false, ranged("s00400", 400, 400))
			r.Statistics(st, 1, nil).Column(3)
			r.Servers(st, []uint32{1})
			if spans := r.Spans(nil, st, leaf, &leaf.Cols[0], route(t, r, st, leaf).Parts); len(spans) != 1 || spans[0].Min != 500 {
				t.Errorf("spans %v", spans)
			}
		})
		if got := r.Statistics(st, 1, nil).Column(3); math.Abs(got.Distinct-float64(n)) > 1 || got.Min.I != 0 || got.Max.I != int64(n-1) {
			t.Errorf("%d segments: statistics %+v", n, got)
		}
		var p pruner
		p.ranges = func(c *plan.LeafCol) pruning.Range { ranges++; return p.currentRange(c) }
		p.matches(nil, r.listings.of(st, 1), leaf, BucketSet{}, func(*pb.Segment, bool) {})
		return ranges, allocs
	}
	fewRanges, fewAllocs := cost(1000)
	ranges, allocs := cost(16_000)
	if ranges > 2*fewRanges || allocs > 2*fewAllocs {
		t.Errorf("with 16 times the segments, a query checks %d ranges instead of %d, and allocates %v times instead of %v", ranges, fewRanges, allocs, fewAllocs)
	}
}

// The router keeps nothing of a deleted segment or a dropped table, even if a query on an older state
// comes last.
func TestDeletedSegmentsAreReleased(t *testing.T) {
	for _, dropTable := range []bool{false, true} {
		r, seg := &Router{}, ranged("old", 1, 2)
		ref := weak.Make(seg)
		before := stateOf([]string{"a"}, seg, ranged("kept", 3, 4))
		after := changed(before, true, seg)
		if dropTable {
			clear(after.Tables)
		}
		route(t, r, before, leafOf(equals(t, 1)))
		r.Follow(after)
		route(t, r, before, leafOf(equals(t, 1)))
		runtime.GC()
		if ref.Value() != nil {
			t.Errorf("dropped table %t: the segment is still reachable", dropTable)
		}
		runtime.KeepAlive(r)
	}
}

func BenchmarkRouteAfterChange(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		st, r := stateOf([]string{"a", "b"}, replicated(n, everywhere("a", "b"))...), &Router{}
		r.Follow(st)
		leaf, stats := leafOf(equals(b, 500)), ranged("", 400, 400).ColumnStats
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				st = changed(st, false, &pb.Segment{Name: "s00400", TableId: 1, Status: pb.SegmentStatus_SEGMENT_DURABLE, Rows: 10, ColumnStats: stats})
				if _, err := r.Route(nil, st, leaf); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestCanceledStatementVisitsNoSegments(t *testing.T) {
	st, r, leaf := stateOf([]string{"a", "b"}, replicated(10, everywhere("a", "b"))...), &Router{}, leafOf(nil)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if spans := r.Spans(&fn.Context{Context: ctx}, st, leaf, &leaf.Cols[0], route(t, r, st, leaf).Parts); len(spans) > 0 {
		t.Errorf("got %d spans", len(spans))
	}
}
