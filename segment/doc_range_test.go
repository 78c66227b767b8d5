package segment

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
)

func TestAppendRange(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	got, want := roaring.New(), roaring.New()
	for from := uint32(0); from < 1<<20; {
		to := from + r.Uint32N(2*shortRange)
		AppendRange(got, from, to)
		want.AddRange(uint64(from), uint64(to))
		from = to + r.Uint32N(100)
	}
	if !got.Equals(want) {
		t.Errorf("%d documents differ", roaring.Xor(got, want).GetCardinality())
	}
}

// BenchmarkAppendRange selects a twentieth of a million documents.
func BenchmarkAppendRange(b *testing.B) {
	for _, length := range []uint32{1, 10, shortRange} {
		f := func(name string, add func(docs *roaring.Bitmap, from, to uint32)) {
			b.Run(fmt.Sprintf("%d/%s", length, name), func(b *testing.B) {
				for b.Loop() {
					docs := roaring.New()
					for from := uint32(0); from < 1<<20; from += 20 * length {
						add(docs, from, from+length)
					}
				}
			})
		}
		f("AppendRange", AppendRange)
		f("AddRange", func(docs *roaring.Bitmap, from, to uint32) { docs.AddRange(uint64(from), uint64(to)) })
	}
}
