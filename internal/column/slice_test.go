package column

import "testing"

func TestSliceBits(t *testing.T) {
	b := Bitmap{0x9E3779B97F4A7C15, 0xD6E8FEB86659FD93}
	for from := range 200 {
		for to := from; to < 200; to++ {
			got := sliceBits(b, from, to)
			for i := range 256 {
				if got.Get(i) != (from+i < to && b.Get(from+i)) {
					t.Fatalf("bit %d of [%d, %d) is wrong", i, from, to)
				}
			}
		}
	}
}
