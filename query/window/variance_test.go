package window

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// TestVariancesMatchGenericAggregate covers several batches of frames, sums that overflow and
// non-finite floats.
func TestVariancesMatchGenericAggregate(t *testing.T) {
	names := []string{"stddev", "stddev_pop", "variance", "var_pop"}
	types := []schema.Type{schema.Int32, schema.Int64, schema.Float64, schema.Numeric, {ID: schema.TypeNumeric, Precision: 9, Scale: 2}}
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 3))
		s, typ := randomSample(r, 1+r.IntN(3*stateBatch)), types[r.IntN(len(types))]
		spec, _, err := agg.Resolve(names[r.IntN(len(names))], []schema.Type{typ}, false, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		v := randomValues(r, typ, s.rows.N)
		switch typ {
		case schema.Int64:
			v.Int64s[r.IntN(v.N)] = math.MinInt64 >> r.IntN(30)
		case schema.Float64:
			v.Float64s[r.IntN(v.N)] = math.Inf(1)
		}
		c := Call{Agg: spec, Frame: s.randomFrame(r), Type: spec.ResultType(), Args: []*column.Vector{v}}
		got, err := c.Compute(&s.rows, noLimits{})
		if err != nil {
			t.Fatal(err)
		}
		renamed := *spec
		renamed.Name, c.Agg = "generic", &renamed
		want, err := c.Compute(&s.rows, noLimits{})
		if err != nil {
			t.Fatal(err)
		}
		for i := range v.N {
			if got.Value(i).D != want.Value(i).D || kernel.CompareRows(got, i, want, i) != 0 && !close(got, i, want.Slice(i, i+1)) {
				t.Fatalf("seed %d, row %d: got %v, want %v", seed, i, got.Value(i), want.Value(i))
			}
		}
	}
}
