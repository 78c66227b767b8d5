package filter

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
)

func TestConsecutiveKeys(t *testing.T) {
	for n := 1; n < 200; n++ {
		for gap := range n {
			set := &scan.IntSet{Least: -70, Bits: column.NewBitmap(n + 1)}
			for i := range n {
				if i != gap {
					set.Bits.Set(i)
				}
			}
			lo, hi, ok := consecutiveKeys(set)
			if ok != (gap > 0 && gap == n-1) || ok && (lo != -70 || hi != int64(gap)-71) {
				t.Fatalf("%d keys without key %d: got %d, %d, %v", n, gap, lo, hi, ok)
			}
		}
	}
}
