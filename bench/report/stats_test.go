package report

import (
	"math"
	"testing"
)

func TestQuantile(t *testing.T) {
	v := []float64{5, 1, 4, 2, 3}
	if Median(v) != 3 || P99(v) != 5 || Median([]float64{7}) != 7 {
		t.Fatal(Median(v), P99(v))
	}
	var g Geomean
	g.Add(2)
	g.Add(8)
	if math.Abs(g.Value()-4) > 1e-12 {
		t.Fatal(g.Value())
	}
}
