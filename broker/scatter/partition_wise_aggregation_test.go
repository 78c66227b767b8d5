package scatter

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

func TestSharedValues(t *testing.T) {
	f := func(name string, spans []routing.Span, ok bool, want ...plan.Interval) {
		t.Helper()
		got, found := sharedValues(spans, false)
		if found != ok || ok && !slices.Equal(got, want) {
			t.Errorf("%s: %v (%v), want %v (%v)", name, got, found, want, ok)
		}
	}
	f("sorted", []routing.Span{span("a", 1, 10_000, 9), span("b", 10_000, 20_000, 9), span("a", 20_000, 30_000, 9)}, true,
		plan.Interval{Min: 10_000, Max: 10_000}, plan.Interval{Min: 20_000, Max: 20_000})
	f("neighbours on one server", []routing.Span{span("a", 1, 10_000, 9), span("a", 10_000, 20_000, 9), span("b", 20_001, 30_000, 9)}, true)
	f("one within another", []routing.Span{span("a", 1, 100_000, 9), span("b", 50, 60, 9), span("b", 55, 70, 9)}, true, plan.Interval{Min: 50, Max: 70})
	f("behind a long one", []routing.Span{span("a", 1, 50_000, 9), span("a", 10, 20, 9), span("b", 49_990, 90_000, 9)},
		true, plan.Interval{Min: 49_990, Max: 50_000})
	f("mixed", []routing.Span{span("a", 1, 10_000, 9), span("b", 1, 10_000, 9)}, false)
	f("few values", []routing.Span{span("a", 1, 10, 9), span("b", 11, 20, 9)}, false)
	f("with NULLs", []routing.Span{span("a", 1, 10_000, 9), {Instance: "b", Min: 20_000, Max: 30_000, Nulls: true}}, false)
}

// seal adds a committed segment whose column k ranges from lo to hi.
func (g *rig) seal(name, replica string, lo, hi int64, partitions ...uint32) {
	c := segment.ColumnMeta{
		ID:       1,
		Name:     "k",
		Type:     schema.Int64,
		HasRange: true,
		Min:      column.IntValue(schema.Int64, lo),
		Max:      column.IntValue(schema.Int64, hi),
	}
	known := map[uint32]*segment.Partitions{}
	if partitions != nil {
		known[1] = &segment.Partitions{Partitioning: schema.Partitioning{Function: schema.PartitionMurmur, Count: 8}, Has: partitions}
	}
	m := &segment.Metadata{Name: name, NumDocs: 1 << 20, Columns: []segment.ColumnMeta{c}}
	g.feed.events <- &pb.WatchEvent{Index: g.index.Add(1), Changes: []*pb.Change{{Entity: &pb.Change_Segment{Segment: &pb.Segment{
		TableId:     1,
		Name:        name,
		Status:      pb.SegmentStatus_SEGMENT_COMMITTED,
		Replicas:    []string{replica},
		Rows:        uint64(m.NumDocs),
		ColumnStats: segment.EncodeStats(m, known),
	}}}}}
	synctest.Wait()
}

// TestServersFinishTheirGroups checks that a server finalizes a group only if no other server has
// rows in that group.
func TestServersFinishTheirGroups(t *testing.T) {
	key := &plan.ColRef{Typ: schema.Int64, Name: "k"}
	node := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}},
		Aggregate: true, GroupBy: []plan.Expr{key}, Limit: -1}
	f := func(name string, place func(g *rig), want ...string) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, "a", "b")
				place(g)
				var mu sync.Mutex
				var asked []string
				for name, s := range g.servers {
					s.execute = func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
						what := name + " merges"
						if f.Pushdown != nil {
							what = name + " finishes"
						}
						if f.Leaf.Filter != nil {
							what += " " + plan.ExprString(f.Leaf.Filter)
						}
						mu.Lock()
						defer mu.Unlock()
						asked = append(asked, what)
						return answer(f, emit)
					}
				}
				finished := 0
				r := g.sc.NewRunner(leaf.Options{})
				err := r.RunGroups(&fn.Context{Context: t.Context()}, node, &plan.GroupPushdown{Limit: 5}, func(_ *column.Batch, done bool) error {
					if done {
						finished++
					}
					return nil
				})
				slices.Sort(asked)
				if err != nil || !slices.Equal(asked, want) {
					t.Errorf("%v; asked for %q, want %q", err, asked, want)
				}
				if st := r.Stats(); st.TotalDocs != 2 || finished > 2 {
					t.Errorf("%d segments were counted, and %d finished batches", st.TotalDocs, finished)
				}
			})
		})
	}
	f("sorted", func(g *rig) {
		g.seal("s1", "a", 1, 50_000)
		g.seal("s2", "b", 50_000, 90_000)
	}, "a finishes (k <> 50000)", "a merges (k = 50000)", "b finishes (k <> 50000)", "b merges (k = 50000)")
	f("apart", func(g *rig) {
		g.seal("s1", "a", 1, 50_000)
		g.seal("s2", "b", 50_001, 90_000)
	}, "a finishes", "b finishes")
	f("partitioned", func(g *rig) {
		g.seal("s1", "a", 1, 50_000, 0, 3)
		g.seal("s2", "b", 1, 50_000, 1, 2)
	}, "a finishes", "b finishes")
	f("partitions on both", func(g *rig) {
		g.seal("s1", "a", 1, 50_000, 0, 3)
		g.seal("s2", "b", 1, 50_000, 1, 3)
	}, "a merges", "b merges")
	f("mixed", func(g *rig) {
		g.seal("s1", "a", 1, 50_000)
		g.seal("s2", "b", 1, 50_000)
	}, "a merges", "b merges")
}

// If a server runs out of memory, the leaf starts over with partial aggregation. The groups that the other
// server has finalized are not returned twice.
func TestOutOfMemoryFallsBackToPartialAggregation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.seal("s1", "a", 1, 50_000)
		g.seal("s2", "b", 50_001, 90_000)
		g.servers["b"].execute = func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			if f.Pushdown != nil {
				time.Sleep(time.Millisecond) // let server a respond first
				return stats.Leaf{}, sqlerr.New(sqlerr.OutOfMemory, "out of memory")
			}
			return answer(f, emit)
		}
		node := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}},
			Aggregate: true, GroupBy: []plan.Expr{&plan.ColRef{Typ: schema.Int64, Name: "k"}}, Limit: -1}
		node.Out = []plan.OutCol{{Name: "segment", Type: schema.Text}}
		merge := &plan.MergeAgg{Input: node, Groups: 1, Pushdown: plan.AllGroups(), Out: node.Out}
		rows, err := rel.Run(&fn.Context{Context: t.Context()}, merge, rel.Env{Leaves: g.sc.NewRunner(leaf.Options{})})
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Close()
		if b, err := rows.Next(); err != nil || b.N != 2 {
			t.Fatalf("got %v, %v, want a group for each segment", b, err)
		}
		if b, err := rows.Next(); b != nil || err != nil {
			t.Errorf("got %v, %v after the last group", b, err)
		}
	})
}
