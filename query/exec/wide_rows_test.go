package exec

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// A worker takes very wide rows in steps that are smaller than a chunk (see maxStep).
func TestWideRowsEqualNarrowRows(t *testing.T) {
	segs := []segment.Segment{rangeSegment(t, 10_000, false)}
	firstColumns := func(extra int) []string {
		leaf := rangeLeaf(between(0, column.IntValue(schema.Int64, 0), column.IntValue(schema.Int64, 700_000)))
		leaf.Output = []plan.Expr{rangeRef(0), rangeRef(2), rangeRef(3)}
		for i := range extra {
			leaf.Output = append(leaf.Output, konst(column.IntValue(schema.Int64, int64(i))))
		}
		batches, _, err := runLeaf(t, parallelEngine(), leaf, segs, Options{})
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range batches {
			b.Cols = b.Cols[:3]
		}
		return slices.Sorted(slices.Values(texts(batchRowsOf(batches))))
	}
	compareTexts(t, "a scan with 600 more columns", firstColumns(600), firstColumns(0))
}
