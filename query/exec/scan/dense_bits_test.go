package scan

import (
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
)

// A scan keeps such a bitmap for every column and segment.
func TestDenseBitsOfSmallSegmentAreSmall(t *testing.T) {
	bits := DenseBits(nil, roaring.BitmapOf(0, 69, 70), 70)
	if len(bits) != 2 || cap(bits) > 8 || bits.Count() != 2 || !bits.Get(0) || !bits.Get(69) {
		t.Errorf("got %x with a capacity of %d words", bits, cap(bits))
	}
}
