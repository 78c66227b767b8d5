package group

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestTopNThresholdAcrossPartitions(t *testing.T) {
	// f finalizes each partition, of two groups, with LIMIT 1 and checks which groups of the last
	// partition survive the shared threshold.
	f := func(name string, desc bool, want []uint32, partitions ...*column.Vector) {
		t.Helper()
		top := &plan.GroupPushdown{Limit: 1, OrderBy: []plan.SortKey{{Expr: &plan.ColRef{Typ: schema.Numeric}, Desc: desc}}}
		s := &Sink{op: &Operator{inp: &input{Task: &scan.Task{}}, threshold: newTopNThreshold(top)}}
		var got []uint32
		for _, v := range partitions {
			fin := &finalizer{s: s, pushdown: top, n: v.N, in: column.Batch{N: v.N, Cols: []*column.Vector{v}}}
			var err error
			if got, err = fin.topN([]uint32{0, 1}); err != nil {
				t.Fatal(err)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: kept groups %v, want %v", name, got, want)
		}
	}
	numerics := func(values ...string) *column.Vector {
		v := column.New(schema.Numeric, len(values))
		for _, s := range values {
			d, err := column.ParseDecimal(s)
			if err != nil {
				t.Fatal(err)
			}
			v.Append(column.DecimalValue(d))
		}
		return v
	}
	five := column.NewConst(column.DecimalValue(column.DecimalFromInt64(5, 0)), 2)
	f("larger scale", false, []uint32{0}, numerics("5.0", "6.0"), numerics("1.000", "2.000"))
	f("smaller scale", true, []uint32{1}, numerics("1.000", "2.000"), numerics("5.0", "6.0"))
	f("mixed scales first", false, []uint32{0}, numerics("5.0", "6.00"), numerics("1.0", "2.0"))
	f("mixed scales last", true, []uint32{1}, numerics("1.0", "2.0"), numerics("5.0", "6.00"))
	f("constant", false, []uint32{0}, five, numerics("1", "2"))
	// If both partitions encode their sort keys in the same way, the first partition's threshold
	// prunes the second.
	f("same scale", false, nil, numerics("1.00", "2.00"), numerics("5.00", "6.00"))
	f("both mixed", false, nil, numerics("1.0", "2.00"), numerics("5.000", "6"))
}
