package rel

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestGrowInStepsKeepsValues(t *testing.T) {
	want := rand.Perm(largeArrayBytes/8 + rand.N(copyStepBytes))
	for _, more := range []int{0, 1, 3 * len(want)} {
		got := slices.Clip(slices.Clone(want))
		growInSteps(&got, more, 8)
		if !slices.Equal(got, want) || cap(got) < len(want)+more {
			t.Errorf("growing %d values by %d: wrong values or capacity %d", len(want), more, cap(got))
		}
	}
}
