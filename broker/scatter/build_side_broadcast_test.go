package scatter

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TestFilterBuildRows checks that a server gets only the build rows that may match its segments,
// unless most rows do.
func TestFilterBuildRows(t *testing.T) {
	a, b := column.New(schema.Int64, 0), column.New(schema.Int32, 0)
	for i, x := range []int64{5, 100, 7, 25, 31, 20, -1, 10, 11, 200} {
		a.Append(column.IntValue(schema.Int64, x))
		b.Append(column.IntValue(schema.Int32, int64(i)))
	}
	table := join.Build(&column.Batch{N: a.N, Cols: []*column.Vector{b, a}}, []int{1, 0})
	spans := func(bounds ...int64) []plan.Interval {
		var out []routing.Span
		for i := 0; i < len(bounds); i += 2 {
			out = append(out, routing.Span{Min: bounds[i], Max: bounds[i+1]})
		}
		return mergeSpans(out)
	}
	for _, c := range []struct {
		what  string
		spans [][]plan.Interval
		want  []uint32 // indexes of the build rows to send; nil means all rows
	}{
		{"nothing is known", nil, nil},
		{"neither column is known", [][]plan.Interval{nil, nil}, nil},
		{"two spans", [][]plan.Interval{spans(20, 30, 0, 6, 4, 10), nil}, []uint32{0, 2, 3, 5, 7}},
		{"both columns", [][]plan.Interval{spans(0, 10, 20, 30), spans(3, 6)}, []uint32{3, 5}},
		{"the other column", [][]plan.Interval{nil, spans(8, 20)}, []uint32{8, 9}},
		{"none", [][]plan.Interval{spans(1000, 2000), nil}, []uint32{}},
		{"most", [][]plan.Interval{spans(0, 1000), nil}, nil},
	} {
		got, ok := filterBuildRows(table, c.spans)
		if ok != (c.want != nil) || ok && !slices.Equal(got, c.want) {
			t.Errorf("%s: rows %v (%v), want %v", c.what, got, ok, c.want)
		}
	}
}

// TestSpansOfKeys checks when the min/max statistics of a server's segments are used to filter the
// join build rows sent to that server. They must not be used if the server scans rows that they do
// not describe, such as unsealed or uncommitted rows, or for NOT IN.
func TestSpansOfKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a")
		g.seal("s1", "a", 10, 20)
		st := g.sc.view.State()
		key := &plan.ColRef{Typ: schema.Int64, Name: "k"}
		f := func(name string, temporal *plan.Temporal, asg routing.Assignment, nullAware bool, want []plan.Interval) {
			t.Helper()
			leaf := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}}, Temporal: temporal}
			l := &leafRun{leaf: leaf, src: tableSource{st: st, router: g.sc.router}}
			asg.Instance, asg.Segments = "a", []string{"s1"}
			got := l.spansOfKeys(nil, &asg, &plan.LeafJoin{Keys: []plan.Expr{key}, NullAware: nullAware})
			if want == nil && got != nil || want != nil && (len(got) != 1 || !slices.Equal(got[0], want)) {
				t.Errorf("%s: %v, want %v", name, got, want)
			}
		}
		f("sealed", nil, routing.Assignment{}, false, []plan.Interval{{Min: 10, Max: 20}})
		f("temporal", &plan.Temporal{}, routing.Assignment{}, false, nil)
		f("private rows", nil, routing.Assignment{Uncommitted: true}, false, nil)
		f("consuming", nil, routing.Assignment{Consuming: []string{"s1"}}, false, nil)
		f("NOT IN", nil, routing.Assignment{}, true, nil)
	})
}
