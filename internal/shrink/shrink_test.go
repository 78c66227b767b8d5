package shrink

import (
	"maps"
	"slices"
	"testing"
)

func TestDeleteDuringALoop(t *testing.T) {
	m, count := map[int]bool{}, Deletions(0)
	for i := range 1000 {
		m[i] = true
	}
	for i := range m {
		if i >= 3 {
			Delete(&m, i, &count)
		}
	}
	if got := slices.Sorted(maps.Keys(m)); !slices.Equal(got, []int{0, 1, 2}) || count > 3+slack {
		t.Errorf("got the keys %v after %d deletions", got, count)
	}
}

func TestTruncate(t *testing.T) {
	s := slices.Repeat([]int{7}, 1000)
	for n := len(s) - 1; n >= 0; n-- {
		if s = Truncate(s, n); len(s) != n || cap(s) > 4*n+slack || slices.Contains(s, 0) {
			t.Fatalf("truncating to %d gave %v with capacity %d", n, s, cap(s))
		}
	}
}
