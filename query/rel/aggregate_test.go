package rel

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// partitionWiseLeaves returns finalized groups for k < 3 and partial states for the rest.
type partitionWiseLeaves struct{ testLeaves }

func (l *partitionWiseLeaves) RunGroups(ctx *fn.Context, leaf *plan.Leaf, _ *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	m := reduce.NewMerger(1, typesOf(leaf.Out), leaf.Aggs)
	err := l.RunLeaf(ctx, leaf, func(b *column.Batch) error {
		var whole, parts []uint32
		for i, k := range b.Cols[0].Int64s {
			if k < 3 {
				whole = append(whole, uint32(i))
			} else {
				parts = append(parts, uint32(i))
			}
		}
		if err := emit(reduce.Take(b, parts), false); err != nil {
			return err
		}
		return m.Add(reduce.Take(b, whole))
	})
	if err != nil {
		return err
	}
	all, err := m.Finish(agg.Limits{})
	if err != nil {
		return err
	}
	return emit(all, true)
}

func TestFinishedAndPartialGroups(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		ctx := testContext()
		if got := result(ctx, text, Env{Leaves: &partitionWiseLeaves{}}); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
	f("select k, count(*), sum(v) from events group by k order by k", "0 25 1200,1 25 1225,2 25 1250,3 25 1275")
	f("select k, avg(v) from events where k >= 1 group by k having sum(v) <> 1250 order by k desc limit 1", "3 51.0000000000000000")
	f("select count(*) from (select k from events where k < 3 group by k) x", "3")
}

// A few rows of a large column are not wide, or the aggregation would process them one by one.
func TestInputWidthOfSlice(t *testing.T) {
	v := column.New(schema.Text, 0)
	for range 10 {
		v.AppendString("abc")
	}
	if got := inputWidth([]aggInput{{vecs: []*column.Vector{v.Slice(4, 6)}}}, 2); got != 6 {
		t.Errorf("got %d bytes, want 6", got)
	}
}

// The sort keys of an aggregate with DISTINCT can differ between duplicates of its arguments.
func TestDistinctWithOrderBy(t *testing.T) {
	f := func(call, want string) {
		t.Helper()
		if got := result(testContext(), "select "+call+" from generate_series(-1, 4) g", Env{}); got != want {
			t.Errorf("%s: got %s, want %s", call, got, want)
		}
	}
	f("array_agg(distinct g::bool order by g)", "{t,f}")
	f("distinctcount(g % 2 = 0 order by g)", "2")
}
