package costmodel

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// slowTable is a fake plan.Statistics whose Sample calls always time out.
type slowTable struct {
	requests int
	arrived  *plan.Distribution
}

func (*slowTable) Rows() float64 { return 1 }

func (s *slowTable) Column(uint32) plan.ColumnStatistics {
	return plan.ColumnStatistics{
		Distribution: func() *plan.Distribution { return s.arrived },
		Sample:       func(wait time.Duration) { s.requests++; time.Sleep(wait) },
	}
}

func TestSampling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := &slowTable{}
		of := func(uint32) plan.Statistics { return table }
		var s Sampling
		if s.Start(of, minSamplingRows-1)(1).Column(1).Distribution != nil {
			t.Error("a statement on small tables uses samples")
		}
		stats, start := s.Start(of, 1e12), time.Now()
		for _, id := range []uint32{1, 2, 3, 1} {
			stats(1).Column(id).Distribution()
		}
		if waited := time.Since(start); waited != maxSampleWait || table.requests != 3 {
			t.Errorf("waited %v for %d samples", waited, table.requests)
		}
		for d, want := range map[*plan.Distribution]bool{nil: false, {}: false, {Bounds: []float64{0, 1, 9}}: true} {
			if table.arrived = d; s.Missing.ShowSkew(of) != want {
				t.Errorf("ShowSkew with %v is not %v", d, want)
			}
		}
	})
}

// The placement of exchanges and EXPLAIN request no samples, but must see the same estimates as join ordering.
func TestEstimatorUsesExistingSamples(t *testing.T) {
	table := &slowTable{arrived: &plan.Distribution{Estimated: &plan.ColumnStatistics{Distinct: 30}}}
	of := func(uint32) plan.Statistics { return table }
	leaf := &plan.Leaf{Table: &schema.Table{ID: 1}, Cols: []plan.LeafCol{{ID: 1}}}
	if got := NewEstimator(of, nil).Table(leaf).Cols[0].Distinct; got != 30 || table.requests > 0 {
		t.Errorf("got %v distinct values after %d requests", got, table.requests)
	}
	if got := NewEstimator(WithoutValues(of), nil).Table(leaf).Cols[0].Distinct; got != 0 {
		t.Errorf("a statement under a policy got %v distinct values from a sample", got)
	}
}
