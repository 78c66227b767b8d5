package rel

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// sideLeaves is a fake Leaves that returns each leaf's first build side as the leaf's result.
type sideLeaves struct {
	NoServers
	t   *testing.T
	ran []*plan.Leaf
}

func (l *sideLeaves) RunLeaf(_ *fn.Context, leaf *plan.Leaf, emit func(*column.Batch) error) error {
	l.ran = append(l.ran, leaf)
	j := &leaf.Joins[0]
	if j.Build != nil || j.Table == nil {
		l.t.Fatal("a server was given a plan in place of rows")
	}
	return emit(j.Table.Rows())
}

// joinedLeaf is a leaf that is joined with numbers from 0 to n-1.
func joinedLeaf(n int) *plan.Leaf {
	out := []plan.OutCol{{Name: "x", Type: schema.Int32}}
	values := &plan.Values{Out: out}
	for i := range n {
		values.Rows = append(values.Rows, []plan.Expr{&plan.Const{Value: column.IntValue(schema.Int32, int64(i))}})
	}
	k := &plan.ColRef{Name: "k", Typ: schema.Int32}
	return &plan.Leaf{
		Table: &schema.Table{Name: "events"}, Limit: -1, Out: out, Output: []plan.Expr{k},
		Cols:  []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int32}},
		Joins: []plan.LeafJoin{{Build: values, Keys: []plan.Expr{k}, BuildKeys: []int{0}}},
	}
}

func drainAll(t *testing.T, ctx *fn.Context, root plan.Node, env Env) (n int, err error) {
	t.Helper()
	r, err := Run(ctx, root, env)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	for {
		b, err := r.Next()
		if err != nil || b == nil {
			return n, err
		}
		n += b.N
	}
}

func TestBuildSidesOfLeaves(t *testing.T) {
	leaf, leaves := joinedLeaf(5), &sideLeaves{t: t}
	if n, err := drainAll(t, testContext(), leaf, Env{Leaves: leaves}); err != nil || n != 5 {
		t.Fatalf("%d rows, %v", n, err)
	}
	if got := leaves.ran[0].Planned(); got != leaf {
		t.Errorf("the leaf that ran does not know its plan")
	}
	// An uncorrelated build side is built once.
	outer := &plan.Values{Out: leaf.Out, Rows: joinedLeaf(3).Joins[0].Build.(*plan.Values).Rows}
	inner := joinedLeaf(4)
	inner.Filter = &plan.IsNull{Arg: &plan.OuterRef{Depth: 1, Typ: schema.Int32}, Negated: true}
	lateral := &plan.Join{Kind: plan.JoinCross, Left: outer, Right: inner, Lateral: true, Out: append(outer.Out, inner.Out...)}
	leaves = &sideLeaves{t: t}
	if n, err := drainAll(t, testContext(), lateral, Env{Leaves: leaves}); err != nil || n != 12 {
		t.Fatalf("lateral: %d rows, %v", n, err)
	}
	if leaves.ran[0].Joins[0].Table != leaves.ran[2].Joins[0].Table {
		t.Error("the build side was made for each row")
	}
}

func TestBuildSideMemory(t *testing.T) {
	ctx := limited(1 << 20)
	if _, err := drainAll(t, ctx, joinedLeaf(50_000), Env{Leaves: &sideLeaves{t: t}}); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("a build side above the limit: %v", err)
	}
}

func (l *sideLeaves) RunGroups(ctx *fn.Context, leaf *plan.Leaf, _ *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	return l.RunLeaf(ctx, leaf, func(b *column.Batch) error { return emit(b, false) })
}
