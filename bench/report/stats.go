// Package report provides the statistics, number formats and charts of benchmark reports.
package report

import (
	"math"
	"slices"
	"time"
)

// Millis returns d in milliseconds.
func Millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// Quantile returns the q-quantile of sorted values.
func Quantile[T any](sorted []T, q float64) T {
	return sorted[max(int(math.Ceil(q*float64(len(sorted)))), 1)-1]
}

// Median returns the median of values, which need not be sorted.
func Median(values []float64) float64 { return Quantile(slices.Sorted(slices.Values(values)), 0.5) }

// P99 returns the 99th percentile of values, which need not be sorted.
func P99(values []float64) float64 { return Quantile(slices.Sorted(slices.Values(values)), 0.99) }

// Geomean collects a geometric mean.
type Geomean struct {
	logs float64
	N    int
}

// Add includes x, which must be positive.
func (g *Geomean) Add(x float64) {
	g.logs += math.Log(x)
	g.N++
}

// Value returns the geometric mean, or NaN if no value was added.
func (g *Geomean) Value() float64 { return math.Exp(g.logs / float64(g.N)) }
