package clusterstate

import (
	"math/rand/v2"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
)

// A stored bitmap that ParseDeleteBitmap rejected would bring deleted rows back, so it must accept the result of every
// operation that controllers and brokers apply.
func TestParseDeleteBitmapAcceptsDerivedBitmaps(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	random := func() *roaring.Bitmap {
		b := roaring.New()
		for range r.IntN(1 << r.IntN(13)) {
			from := r.Uint64N(200_000)
			b.AddRange(from, from+1+r.Uint64N(1<<r.IntN(8)))
		}
		return b
	}
	rows := roaring.New()
	for step := range 2000 {
		switch r.IntN(6) {
		case 0:
			rows = random()
		case 1:
			rows.Or(random())
		case 2:
			rows.AndNot(random())
		case 3:
			rows = roaring.AddOffset64(rows, r.Int64N(140_000)-70_000)
		case 4:
			rows.RemoveRange(r.Uint64N(200_000), 1<<32)
		case 5:
			rows.RunOptimize()
		}
		raw := EncodeDeleteBitmap(rows.Clone())
		if parsed, err := ParseDeleteBitmap(raw); err != nil || !parsed.Equals(rows) {
			t.Fatalf("step %d: %v", step, err)
		}
		if _, err := ParseDeleteBitmap(raw[:len(raw)-1]); err == nil {
			t.Fatalf("step %d: a truncated bitmap is accepted", step)
		}
	}
}

func BenchmarkParseDeleteBitmapOfShortRuns(b *testing.B) {
	rows := roaring.New()
	for from := uint64(0); from < 1<<20; from += 33 {
		rows.AddRange(from, from+3)
	}
	raw := EncodeDeleteBitmap(rows)
	b.SetBytes(int64(len(raw)))
	for b.Loop() {
		if _, err := ParseDeleteBitmap(raw); err != nil {
			b.Fatal(err)
		}
	}
}
