// Package simdtest provides helpers for testing SIMD kernels.
package simdtest

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/simd"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// maxSlowdown is the maximum allowed ratio of a kernel's time to that of its scalar version.
const maxSlowdown = 1.5

// CheckInPlace fails the test if the active variant of a registered kernel is much slower than its
// scalar version. If names are given, it checks only those kernels. It is skipped with -short.
//
// To tolerate a busy machine, it uses the best of five comparisons. Each comparison takes the
// minimum of samples that last microseconds, far less than a scheduler time slice, so preemption
// cannot inflate all of them.
func CheckInPlace(t *testing.T, names ...string) {
	t.Helper()
	testutil.Slow(t)
	if testutil.RaceEnabled {
		t.Skip("the race detector's instrumentation dominates the timings")
	}
	for i, k := range simd.Kernels() {
		c := simd.Choices()[i]
		if c.Level == simd.Plain || len(names) > 0 && !slices.Contains(names, k.Name) {
			continue
		}
		least := 0.0
		for pair := range 5 {
			times := k.Time([]simd.Level{simd.Plain, c.Level}, 10)
			if r := float64(times[1]) / float64(times[0]); pair == 0 || r < least {
				least = r
			}
		}
		t.Logf("%-18s %s: %.2f of the plain version's time", k.Name, c.Level, least)
		if least > maxSlowdown {
			t.Errorf("%s: the version for %s takes %.1f times as long as the plain one", k.Name, c.Level, least)
		}
	}
}

// EachLevel calls f with each supported level active, starting with Plain.
func EachLevel(f func(simd.Level)) {
	for l := simd.Plain; l <= simd.Highest(); l++ {
		simd.With(l, func() { f(l) })
	}
}
