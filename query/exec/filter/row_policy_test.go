package filter

import (
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A user who could see the size of an index result in the charge could count the hidden rows that match.
func TestChargeOfInexactGuardedLookupIsConstant(t *testing.T) {
	const rows = 10_000
	flags := column.New(schema.Bool, rows)
	for range rows {
		flags.Append(column.BoolValue(true))
	}
	seg := testseg.New("s", rows, testseg.Col{ID: 1, Vec: flags})
	original := finders
	t.Cleanup(func() { finders = original })
	charge := func(found uint32) int64 {
		finders = append(original[:0:0], func(*Filter, *fn.Context, int, plan.Expr) (*indexResult, error) {
			r := &indexResult{docs: roaring.New()}
			for doc := range found {
				r.docs.Add(2 * doc)
			}
			return r, nil
		})
		leaf := &plan.Leaf{
			HasPolicy: true, Cols: []plan.LeafCol{{ID: 1, Type: schema.Bool, Protected: true}},
			Filter: plan.Guarded([]plan.Expr{&plan.ColRef{Typ: schema.Bool}}),
		}
		var view scan.Segment
		if err := view.OpenCached(scan.NewTask(&fn.Context{Context: t.Context()}, leaf, nil, nil, 0), seg); err != nil {
			t.Fatal(err)
		}
		var flt Filter
		if err := flt.Plan(&view, nil, nil, &plan.Vectors{}); err != nil {
			t.Fatal(err)
		}
		if err := flt.Build(); err != nil {
			t.Fatal(err)
		}
		return flt.PlanBytes()
	}
	for _, found := range []uint32{1, 100, rows / 2} {
		if got, want := charge(found), charge(0); got != want {
			t.Errorf("the charge is %d bytes with %d candidates, and %d bytes with none", got, found, want)
		}
	}
}
