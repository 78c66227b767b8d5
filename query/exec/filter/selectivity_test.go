package filter

import (
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/segment"
)

// A NaN selectivity makes every cost comparison false, so the filter could choose an index that the
// column does not have.
func TestRangeShareWithInfiniteBounds(t *testing.T) {
	bounds := []float64{math.Inf(-1), -math.MaxFloat64, 0, math.MaxFloat64, math.Inf(1), math.NaN()}
	for i, lo := range bounds {
		for _, hi := range bounds[i:] {
			meta := &segment.ColumnMeta{HasRange: true}
			meta.Min.F, meta.Max.F = lo, hi
			f := &Filter{Segment: &scan.Segment{Docs: 10, Cols: []*scan.Column{{Meta: meta, Type: schema.Float64}}}}
			for k, from := range bounds {
				for _, to := range bounds[k:] {
					if share := f.rangeShare(&predRange{r: segment.ValueRange{LoFloat: from, HiFloat: to}}); !(0 <= share && share <= 1) {
						t.Errorf("range [%v, %v] of a column with values in [%v, %v] has the share %v", from, to, lo, hi, share)
					}
				}
			}
		}
	}
}
