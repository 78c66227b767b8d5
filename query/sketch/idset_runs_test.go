package sketch

import (
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
)

func TestIDSetRunsAreLimited(t *testing.T) {
	for runs, valid := range map[uint64]bool{1000: true, 20_000: false} {
		b := roaring.New()
		for i := range runs {
			b.AddRange(100*i, 100*i+50)
		}
		b.RunOptimize()
		if _, err := ReadIDSet(appendBitmaps(nil, map[uint32]*roaring.Bitmap{0: b}, false)); (err == nil) != valid {
			t.Errorf("%d runs: got %v", runs, err)
		}
	}
}
