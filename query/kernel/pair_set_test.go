package kernel

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestPairSetShapes checks that a PairSet chooses the right representation for clustered values,
// for sparse values, and when the input changes from one to the other.
func TestPairSetShapes(t *testing.T) {
	r := rand.New(rand.NewPCG(31, 32))
	f := func(name string, blocked bool, words ...func() uint64) {
		t.Helper()
		var s PairSet
		seen := map[[2]uint64]bool{}
		for _, next := range words {
			for range 20_000 {
				p := [2]uint64{r.Uint64N(3), next()}
				if s.Insert(uint32(p[0]), p[1]) == seen[p] {
					t.Fatalf("%s: Insert of %v returned the wrong result", name, p)
				}
				seen[p] = true
			}
		}
		if (s.blocks != nil) != blocked {
			t.Errorf("%s: blocks: %v", name, s.blocks != nil)
		}
		n := 0
		s.Each(func(g uint32, w uint64) {
			n++
			if !seen[[2]uint64{uint64(g), w}] {
				t.Fatalf("%s: (%d, %d) was not inserted", name, g, w)
			}
		})
		if n != len(seen) || s.Len() != n {
			t.Errorf("%s: %d pairs, Len %d, want %d", name, n, s.Len(), len(seen))
		}
	}
	close := func() uint64 { return r.Uint64N(30_000) - 10_000 } // some are negative numbers
	far := r.Uint64
	f("close", true, close)
	f("far", false, far)
	f("close, then far", false, close, far, far)
	f("far, then close", false, far, close)
}

func BenchmarkPairSet(b *testing.B) {
	r := rand.New(rand.NewPCG(33, 34))
	for _, limit := range []uint64{1 << 10, 1 << 17, 1 << 22, 1 << 62} {
		words := make([]uint64, 1<<18)
		for i := range words {
			words[i] = r.Uint64N(limit)
		}
		b.Run(fmt.Sprintf("below=%d", limit), func(b *testing.B) {
			for b.Loop() {
				var s PairSet
				for _, w := range words {
					s.Insert(0, w)
				}
				b.ReportMetric(float64(s.Bytes())/float64(s.Len()), "B/pair")
			}
			b.ReportMetric(float64(len(words))*float64(b.N)/b.Elapsed().Seconds()/1e6, "Mrows/s")
		})
	}
}

// TestPairSetMergeDoesNotCluster checks that merging one set into another does not create long
// probe sequences. It measures them when the target is fullest, just before it would grow.
func TestPairSetMergeDoesNotCluster(t *testing.T) {
	const slots = 1 << 17
	var from, into PairSet
	for i := range uint64(slots * 6 / 10) {
		from.Insert(0, i<<8)
		into.Insert(1, i<<8)
	}
	from.Each(func(g uint32, w uint64) {
		if into.Len() < slots*3/4 {
			into.Insert(g, w)
		}
	})
	cluster := 0
	for _, g := range into.groups {
		if cluster++; g == 0 {
			cluster = 0
		}
		if cluster > 2000 {
			t.Fatal("more than 2,000 consecutive slots are occupied")
		}
	}
}

func TestPairSetMerge(t *testing.T) {
	// Small strides give bitmaps, and large ones individual pairs.
	for _, strides := range [][2]uint64{{2, 3}, {1, 1000}, {1000, 1}, {500, 1000}} {
		var s, o PairSet
		groups, want := []uint32{2, 0}, []map[uint64]bool{{}, {}, {}}
		for i := range uint64(5000) {
			g := uint32(i % 2)
			s.Insert(g, i*strides[0])
			o.Insert(g, i*strides[1])
			want[g][i*strides[0]], want[groups[g]][i*strides[1]] = true, true
		}
		s.Merge(&o, groups)
		counts := make([]int64, len(want))
		s.AddCounts(counts)
		for g, n := range counts {
			if int(n) != len(want[g]) || s.Len() != len(want[0])+len(want[1])+len(want[2]) {
				t.Errorf("strides %v: group %d has %d of %d pairs, want %d", strides, g, n, s.Len(), len(want[g]))
			}
		}
	}
}

// Multiples of a Fibonacci number have nearly equal products with mixA. They must not fill adjacent slots.
func TestPairSetSpreadsChosenBlocks(t *testing.T) {
	const blocks, fibonacci = 4000, 139583862445
	var s PairSet
	for i := range uint64(8 * blocks) {
		s.Insert(0, i/8*fibonacci<<8|i%8)
	}
	longest, run := 0, 0
	for _, b := range s.blocks {
		if run++; b.group == 0 {
			run = 0
		}
		longest = max(longest, run)
	}
	if s.used != blocks || longest > blocks/4 {
		t.Errorf("%d of %d blocks are adjacent", longest, s.used)
	}
}
