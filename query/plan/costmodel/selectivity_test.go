package costmodel_test

import (
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// TestSelectivity expects the textbook estimates for independent, uniformly distributed columns.
func TestSelectivity(t *testing.T) {
	opt := plantest.TPCHOptions()
	for predicate, want := range map[string]float64{
		"p_mfgr <> 'a'": 0.8,
		"p_mfgr = $1":   0.2,
		"p_mfgr in ('a', 'b', 'c', 'd', 'e', 'f')":                      1,
		"p_mfgr = 'a' or p_brand = 'b'":                                 1 - 0.8*0.96,
		"not (p_mfgr = 'a' and p_brand = 'b')":                          1 - 0.2*0.04,
		"150000 < p_partkey":                                            0.25,
		"p_partkey between 50000 and 100000":                            0.25,
		"p_partkey < 50000 and p_partkey < 100000":                      0.25,
		"p_partkey > -1":                                                1,
		"p_partkey > 300000":                                            0,
		"p_partkey > 150000 and p_partkey < 50000":                      0,
		"p_partkey in (select s_suppkey from supplier)":                 0.05,
		"not exists (select from supplier where s_suppkey = p_partkey)": 0.95,
	} {
		q, err := plantest.PrepareSQL(t, "select 1 from part where "+predicate, opt)
		if err != nil {
			t.Fatal(err)
		}
		rows := costmodel.NewCoster(opt.Statistics).Cost(q.Root).Rows
		if got := rows / 200_000; math.IsNaN(got) || rows < 1 || math.Abs(got-want) > 0.005 {
			t.Errorf("%s: got %v, want %v", predicate, got, want)
		}
	}
}

func TestWithMinRows(t *testing.T) {
	const region, nation = 1, 2
	_, original := plantest.TPCH()
	for observed, want := range map[float64]float64{10: 25, 1000: 1000} {
		stats := costmodel.WithMinRows(original, nation, observed)
		if got := costmodel.TableRows(stats, nation); got != want || !costmodel.DistrustsFilters(stats, nation) {
			t.Errorf("after observing %v rows: got %v rows, want %v and distrusted filters", observed, got, want)
		}
		if costmodel.TableRows(stats, region) != 5 || costmodel.DistrustsFilters(stats, region) {
			t.Error("the statistics of another table changed")
		}
	}
}
