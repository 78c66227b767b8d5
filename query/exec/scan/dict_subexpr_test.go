package scan

import (
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestOnlySmallDictionariesAreSplit(t *testing.T) {
	const rows = 20_000
	length := func(i int) plan.Expr { return call(t, "length", &plan.ColRef{Index: i, Typ: schema.Text}) }
	for _, c := range []struct {
		values int
		limit  int64
		split  bool
	}{{10, 5, true}, {1100, -1, true}, {1100, 5, false}, {rows / 2, -1, false}} {
		v := column.New(schema.Text, rows)
		for i := range rows {
			v.AppendString(strconv.Itoa(i % c.values))
		}
		seg := testseg.New("s", rows, testseg.Col{ID: 1, Vec: v, Dict: true}, testseg.Col{ID: 2, Vec: v, Dict: true})
		leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Type: schema.Text}, {ID: 2, Type: schema.Text}}, Limit: c.limit}
		r := openReader(t, leaf, seg, call(t, "+", length(0), length(1)))
		expect(t, r, 0, docs(3), 2)
		if got := r.Segment.Exprs[0].split != nil; got != c.split {
			t.Errorf("%d values, limit %d: split = %v", c.values, c.limit, got)
		}
	}
}
