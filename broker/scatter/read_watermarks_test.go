package scatter

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// The read watermark (the number of rows that queries have seen in a partition) must carry over to
// another replica, and must drop if the stream loses rows. A sole replica is tracked too, because
// it can lose its disk.
func TestReadWatermarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		asked := ""
		has := func(rows uint64) func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
			return func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
				asked = fmt.Sprint(f.ReadWatermarks)
				st, err := answer(f, emit)
				for _, m := range f.ReadWatermarks {
					st.ReadWatermarks = append(st.ReadWatermarks, stats.ReadWatermark{Partition: m.Partition, Rows: rows})
				}
				return st, err
			}
		}
		f := func(rows uint64, want string) {
			t.Helper()
			g.servers["a"].execute, g.servers["b"].execute = has(rows), has(rows)
			if g.must("s1"); asked != want {
				t.Errorf("asked with %s, want %s", asked, want)
			}
		}
		g.place("s1", "a")
		f(90, "[{0 0}]")
		f(95, "[{0 90}]")
		g.place("s1", "a", "b")
		f(100, "[{0 95}]")
		f(150, "[{0 100}]")
		g.servers["a"].setPing(func(context.Context) error { return errors.New("gone") })
		g.sc.fleet.Peer("a").StartProbe()
		f(120, "[{0 150}]") // the stream has lost rows and now ends at 120
		f(130, "[{0 120}]")
		f(130, "[{0 130}]")
		g.place("s1", "b") // one replica again; the watermark from server a still applies
		f(140, "[{0 130}]")
	})
}
