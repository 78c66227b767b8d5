package scan

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestLimitedOutputsAreEvaluatedPerRow(t *testing.T) {
	v := column.New(schema.Int64, 0)
	for i := range int64(2000) {
		v.Append(column.IntValue(v.Type, i+1))
	}
	seg := testseg.New("s", v.N, testseg.Col{ID: 1, Vec: v, Dict: true})
	for limit, want := range map[int64]Mode{-1: ModeDict, 10: ModeEval, 5000: ModeDict} {
		leaf, output, key := leafOf(v.Type), sixtyOver(t, 0), sixtyOver(t, 0)
		leaf.Limit, leaf.OrderBy = limit, []plan.SortKey{{Expr: key}}
		r := openReader(t, leaf, seg, output, key)
		expect(t, r, 0, docs(0, 2), 60, 20)
		if got := r.Segment.Exprs; got[0].Mode != want || got[1].Mode != ModeDict {
			t.Errorf("limit %d: the output has mode %d, the sort key %d", limit, got[0].Mode, got[1].Mode)
		}
	}
}
