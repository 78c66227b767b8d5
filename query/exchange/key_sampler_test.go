package exchange

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// The weights estimate the frequency of each key, whether the input is sorted or periodic.
func TestKeySampleIsRepresentative(t *testing.T) {
	const rows, values = 100_000, 4
	for _, run := range []int{1, rows / values} {
		s, err := newKeySampler(&fn.Context{Context: t.Context()}, []plan.SortKey{{Expr: &plan.ColRef{Typ: schema.Int64}}})
		if err != nil {
			t.Fatal(err)
		}
		for from := 0; from < rows; from += 50 {
			v := column.New(schema.Int64, 50)
			for i := range 50 {
				v.Append(column.IntValue(schema.Int64, int64((from+i)/run%values)))
			}
			if err := s.add(&column.Batch{N: v.N, Cols: []*column.Vector{v}}); err != nil {
				t.Fatal(err)
			}
		}
		sample, weights := s.batch(), map[string]int64{}
		for i := range sample.N {
			weights[string(sample.Cols[0].Bytes(i))] += sample.Cols[1].Int64s[i]
		}
		if sample.N > plan.KeySampleRows || len(weights) != values {
			t.Errorf("runs of %d: the sample has %d rows and %d keys", run, sample.N, len(weights))
		}
		for key, w := range weights {
			if w < 0.85*rows/values || w > 1.15*rows/values {
				t.Errorf("runs of %d: key %x has weight %d, want about %d", run, key, w, rows/values)
			}
		}
	}
}
