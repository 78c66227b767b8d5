package scatter

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Each row of a Scatter arrives once, even if a server fails while it passes a part on.
func TestScatterWithoutAServer(t *testing.T) {
	for _, mode := range []plan.ExchangeMode{plan.Local, plan.Shuffle, plan.Single} {
		synctest.Test(t, func(t *testing.T) {
			g, all := twoReplicas(t)
			g.exchangers()
			healthy, failures := g.servers["a"].execute, 0
			g.servers["a"].execute = func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
				st, err := healthy(ctx, f, emit)
				if f.Stage != nil && len(f.Stage.Senders) == 0 {
					failures, err = failures+1, errors.New("connection reset")
				}
				return st, err
			}
			out, name := []plan.OutCol{{Type: schema.Text}}, []plan.Expr{&plan.ColRef{Typ: schema.Text}}
			scan, rows := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Limit: -1, Out: out}, &plan.Scatter{Input: &plan.Values{Out: out}}
			union := &plan.SetOp{
				Kind: plan.SetUnion, All: true, Out: out,
				Left: &plan.Redistribute{Input: scan, Mode: plan.Local, Out: out}, Right: &plan.Redistribute{Input: rows, Mode: mode, Keys: name, Port: 1, Out: out},
			}
			resolved := plan.Resolved{Leaves: map[*plan.Leaf]*plan.Leaf{scan: scan}, Scatters: map[*plan.Scatter][]*io.SectionReader{}}
			for _, row := range []string{"x", "y", "z"} {
				part := bytes.NewReader(oneRow(row))
				resolved.Scatters[rows] = append(resolved.Scatters[rows], io.NewSectionReader(part, 0, part.Size()))
			}
			var got []string
			gathering := &rel.Gathering{Node: &plan.Gather{Input: union}, Resolved: resolved}
			err := g.sc.NewRunner(leaf.Options{QueryID: "q"}).RunGather(&fn.Context{Context: t.Context()}, gathering, func(b *column.Batch) error {
				for i := range b.N {
					got = append(got, string(b.Cols[0].Bytes(i)))
				}
				return nil
			})
			if slices.Sort(got); err != nil || strings.Join(got, " ") != all+" x y z" || failures == 0 {
				t.Errorf("mode %d: got %v, %v, after %d failures", mode, got, err, failures)
			}
		})
	}
}
