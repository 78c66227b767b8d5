package costmodel

import (
	"math"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// sampledTable returns the estimate and the distribution for a table with one integer column that
// holds the given values. The sample covers all rows.
func sampledTable(values []int64, distinct float64) (*Cardinality, *plan.Distribution) {
	var b DistributionBuilder
	b.Add(&column.Vector{Type: schema.Int64, N: len(values), Int64s: values})
	s := plan.ColumnStatistics{Distinct: distinct, HasRange: true,
		Min: column.IntValue(schema.Int64, slices.Min(values)), Max: column.IntValue(schema.Int64, slices.Max(values))}
	d := b.Build(s, 1e6)
	s.Distribution = func() *plan.Distribution { return d }
	card := &Cardinality{Rows: float64(len(values)), Cols: make([]columnEstimate, 1)}
	card.Cols[0].merge(s, card.Rows, 0)
	return card, d
}

func TestSkewedSelectivity(t *testing.T) {
	values := make([]int64, 3000)
	for i := range int64(1000) {
		values = append(values, (i+1)*(i+1))
	}
	compare := func(op string, x int64) plan.Expr {
		return &plan.Call{Fn: &fn.Func{Name: op}, Args: []plan.Expr{&plan.ColRef{Typ: schema.Int64}, &plan.Const{Value: column.IntValue(schema.Int64, x)}}}
	}
	for i, c := range []struct {
		conds []plan.Expr
		rows  float64
	}{
		{[]plan.Expr{compare("=", 0)}, 3000},
		{[]plan.Expr{compare("=", 0), compare("=", 0)}, 3000},
		{[]plan.Expr{compare("=", 49)}, 1},
		{[]plan.Expr{compare("<>", 0)}, 1000},
		{[]plan.Expr{compare(">", 0)}, 1000},
		{[]plan.Expr{compare(">=", 0)}, 4000},
		{[]plan.Expr{compare("<", 0)}, 1},
		{[]plan.Expr{compare(">", 10_000), compare("<=", 250_000)}, 400},
	} {
		card, _ := sampledTable(values, 1001)
		if got := NewEstimator(nil, nil).Filter(card, plan.Conjoin(c.conds)).Rows; math.Abs(got/c.rows-1) > 0.1 {
			t.Errorf("case %d: estimated %.0f rows, want %.0f", i, got, c.rows)
		}
	}
}

func TestUniformColumnHasEmptyDistribution(t *testing.T) {
	var values []int64
	for i := range int64(4000) {
		values = append(values, i%100)
	}
	if _, d := sampledTable(values, 100); len(d.Common) > 0 || d.Bounds != nil {
		t.Errorf("got %+v", d)
	}
}

// A NaN or infinite bound would turn estimates and join costs into NaN.
func TestHistogramOmitsSpecialNumerics(t *testing.T) {
	nan, err := column.ParseDecimal("NaN")
	if err != nil {
		t.Fatal(err)
	}
	v := &column.Vector{Type: schema.Numeric, N: 1, Decimals: []column.Decimal{nan}}
	var b DistributionBuilder
	if b.Add(v); len(b.numbers) > 0 {
		t.Errorf("got %v", b.numbers)
	}
}

func TestStatisticsFromSampleAlone(t *testing.T) {
	const tableRows = 2e6
	for period, distinct := range map[int64]float64{50: 50, 3000: tableRows * 0.75} {
		v := column.New(schema.Int64, 0)
		for i := range int64(3000) {
			if v.Append(column.IntValue(schema.Int64, i%period)); i%3 == 0 {
				v.AppendNull()
			}
		}
		var b DistributionBuilder
		b.Add(v)
		table := &slowTable{arrived: b.Build(plan.ColumnStatistics{}, tableRows)}
		s := new(Sampling).Start(func(uint32) plan.Statistics { return table }, tableRows)(1).Column(1).OrSampled()
		if s.Distinct != distinct || s.Nulls != 0.25 || s.Max.F != float64(period-1) {
			t.Errorf("%d sampled values: got %+v", period, s)
		}
	}
}
