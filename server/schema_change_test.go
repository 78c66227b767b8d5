package server

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
)

// each calls f for every non-NULL value of a column, using the current schema.
func (c *cluster) each(name string, f func(v *column.Vector, i int)) {
	c.t.Helper()
	tab := c.srv.View().State().TableByName("events")
	at := tab.Def.Schema.Index(name)
	if at < 0 {
		c.t.Fatalf("no column %s in %+v", name, tab.Def.Schema)
	}
	field := tab.Def.Schema.Fields[at]
	leaf := &plan.Leaf{Table: tab.Def, Cols: []plan.LeafCol{{ID: field.ID, Name: field.Name, Type: field.Type}}, Limit: -1,
		Output: []plan.Expr{&plan.ColRef{Index: 0, Name: field.Name, Typ: field.Type}}}
	var names, open []string
	for name, seg := range tab.Segments {
		if clusterstate.Visible(seg) {
			names = append(names, name)
		}
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			open = append(open, name)
		}
	}
	_, err := c.srv.Execute(context.Background(), "each", &plan.Fragment{Leaf: leaf, Segments: names, Consuming: open}, func(b *column.Batch) error {
		for i := range b.N {
			if !b.Cols[0].IsNull(i) {
				f(b.Cols[0], i)
			}
		}
		return nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// Columns are widened, renamed and dropped during consumption. Sealed rows are read with the
// current schema, stream records still use a renamed column's original field name, and a schema
// rollback restores dropped values.
func TestColumnsChangeWhileConsuming(t *testing.T) {
	testutil.VirtualTime(t, testColumnsChangeWhileConsuming)
}

func testColumnsChangeWhileConsuming(t *testing.T) {
	const base = `{"schemaName":"events","dimensionFieldSpecs":[{"name":"user","dataType":"STRING"},{"name":"k","dataType":"`
	const rest = `"}],"metricFieldSpecs":[{"name":"n","dataType":"LONG"}]}`
	c := newCluster(t, 1, 1000, "")
	segments := func(n int) {
		t.Helper()
		eventually(t, "the next segment", func() bool {
			open := c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)
			tab := c.srv.View().State().TableByName("events")
			return len(open) == 1 && open[0].Sequence == uint64(n) && open[0].SchemaVersion == tab.Def.Schema.Version
		})
	}
	sum := func(name string, want int64) {
		t.Helper()
		got := int64(0)
		c.each(name, func(v *column.Vector, i int) { got += v.Value(i).I })
		if got != want {
			t.Errorf("sum of %s is %d, want %d", name, got, want)
		}
	}
	eventually(t, "the first segment", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)) == 1 })
	c.call("PUT", "/schemas/events", []byte(base+"INT"+rest))
	segments(1)
	c.stream.Add(0, `{"user":"a","k":7,"n":0}`)
	c.awaitEvents(1)
	sum("k", 7)
	c.call("PUT", "/schemas/events", []byte(base+"LONG"+rest))
	segments(2)
	c.stream.Add(0, `{"user":"a","k":5000000000,"n":1}`)
	c.awaitEvents(2)
	sum("k", 5_000_000_007)
	c.call("POST", "/v1/tables/events/columns/k/rename?to=key", nil)
	segments(3)
	c.stream.Add(0, `{"user":"a","k":1,"n":2}`)
	c.awaitEvents(3)
	sum("key", 5_000_000_008)
	c.awaitDurable(3)
	c.call("PUT", "/schemas/events?force=true", []byte(eventSchema))
	segments(4)
	c.call("POST", "/v1/tables/events/rollback", nil)
	segments(5)
	sum("key", 5_000_000_008)
	c.restart()
	c.awaitEvents(3)
	sum("key", 5_000_000_008)
}
