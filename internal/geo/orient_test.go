package geo

import (
	"math"
	"testing"
)

func TestOrientWithExtremeExponents(t *testing.T) {
	const huge, tiny = math.MaxFloat64, math.SmallestNonzeroFloat64
	a, b := Point{-huge, -huge}, Point{huge, huge}
	for c, want := range map[Point]int{{tiny, 2 * tiny}: 1, {tiny, tiny}: 0, {2 * tiny, tiny}: -1} {
		if got := orient(a, b, c); got != want {
			t.Errorf("%v: got %d, want %d", c, got, want)
		}
	}
	// Unlike time, allocations show reliably whether fractions are reduced.
	if n := testing.AllocsPerRun(10, func() { orient(a, b, Point{tiny, 1e-300}) }); n > 40 {
		t.Errorf("got %v allocations", n)
	}
}
