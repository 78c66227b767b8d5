package scatter

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// join runs a join whose build side is exchanged between servers. The rows of the build side are
// the segment names.
func (g *rig) join(ctx context.Context, o leaf.Options) (string, error) {
	name := &plan.ColRef{Typ: schema.Text}
	from := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Limit: -1, Out: []plan.OutCol{{Name: "name", Type: schema.Text}}}
	leaf := *from
	leaf.Joins = []plan.LeafJoin{{Kind: plan.JoinSemi, Keys: []plan.Expr{name}, BuildKeys: []int{0}, From: from}}
	leaf.Cols = []plan.LeafCol{{ID: 1, Name: "name", Type: schema.Text}}
	var got []string
	o.QueryID = "q"
	err := g.sc.NewRunner(o).RunLeaf(&fn.Context{Context: ctx}, &leaf, func(b *column.Batch) error {
		got = append(got, string(b.Cols[0].Bytes(0)))
		return nil
	})
	slices.Sort(got)
	return strings.Join(got, " "), err
}

// If a server dies or hangs while it sends or receives a build side, its replicas take over.
// Without replicas, the error names the server.
func TestBuildSideFailover(t *testing.T) {
	dead := func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
		return stats.Leaf{}, errors.New("connection refused")
	}
	f := func(name string, gets, gives execute, ping func(context.Context) error) {
		for _, replicas := range [][]string{{"a", "b"}, {"a"}} {
			t.Run(name+" of "+strings.Join(replicas, ""), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					g := newRig(t, "a", "b")
					g.place("s1", replicas...)
					g.place("s2", replicas...)
					g.place("s3", "b")
					hubs := g.exchangers()
					well := g.servers["a"].execute
					g.servers["a"].setPing(ping)
					g.servers["a"].execute = func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
						if next := map[bool]execute{true: gets, false: gives}[f.Inputs != nil]; next != nil {
							return next(ctx, f, emit)
						}
						return well(ctx, f, emit)
					}
					start := time.Now()
					got, err := g.join(t.Context(), leaf.Options{})
					if len(replicas) == 2 && (err != nil || got != "s1 s2 s3") {
						t.Errorf("got %q, %v", got, err)
					}
					if len(replicas) == 1 && name != "well" && (err == nil || !strings.Contains(err.Error(), "server a")) {
						t.Errorf("got %q, %v", got, err)
					}
					if took := time.Since(start); took > 4*retryTimeout {
						t.Errorf("took %v", took)
					}
					for name, h := range hubs {
						if h.Running() > 0 {
							t.Errorf("server %s waits for %d build sides", name, h.Running())
						}
					}
				})
			})
		}
	}
	f("well", nil, nil, nil)
	f("dead", dead, dead, nil)
	f("dead sender", nil, dead, nil)
	f("frozen", frozen, frozen, frozenPing)
	f("frozen sender", nil, frozen, frozenPing)
}
