package sqlcompare

import (
	"fmt"
	"testing"
)

// TestLargeSetOperations checks INTERSECT and EXCEPT with a left input that is empty, that fits
// within the operator's read-ahead, and that exceeds it.
func TestLargeSetOperations(t *testing.T) {
	e := openLocal(t)
	const privileges, leftKeys, rightKeys = 60_000, 70_001, 50_021
	for _, lefts := range []int{0, 80_000, 250_000} {
		var left, right [leftKeys]int
		for g := 1; g <= lefts; g++ {
			left[g*7%leftKeys]++
		}
		for g := 1; g <= privileges; g++ {
			right[g%rightKeys]++
		}
		for op, copies := range map[string]func(l, r int) int{
			"INTERSECT":     func(l, r int) int { return min(l, r, 1) },
			"INTERSECT ALL": func(l, r int) int { return min(l, r) },
			"EXCEPT":        func(l, r int) int { return max(min(l, 1)-r, 0) },
			"EXCEPT ALL":    func(l, r int) int { return max(l-r, 0) },
		} {
			count, sum := 0, 0
			for k := range leftKeys {
				n := copies(left[k], right[k])
				count, sum = count+n, sum+n*k
			}
			got := e.query(fmt.Sprintf("SELECT count(*), coalesce(sum(k), 0) FROM (SELECT nullif(g * 7 %% %d, 0) AS k FROM generate_series(1, %d) g "+
				"%s SELECT nullif(g %% %d, 0) FROM generate_series(1, %d) g) s", leftKeys, lefts, op, rightKeys, privileges))
			if want := fmt.Sprint([][]int{{count, sum}}); fmt.Sprint(got.Rows) != want {
				t.Errorf("%d rows %s: got %v %s, want %s", lefts, op, got.Rows, got.Text, want)
			}
		}
	}
}
