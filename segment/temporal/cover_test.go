package temporal

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestCover compares a cover with one flag per instant.
func TestCover(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var c cover
		covered := make([]bool, 1+r.IntN(400))
		for range r.IntN(200) {
			from := r.IntN(len(covered))
			to := min(len(covered), from+1+r.IntN(1<<r.IntN(6)))
			s := Span{int64(from), int64(to)}
			if got, want := c.intersects(s), slices.Contains(covered[from:to], true); got != want {
				t.Fatalf("intersects(%v) = %t", s, got)
			}
			var want []Span
			for at := s.From; at < s.To; at++ {
				if n := len(want); !covered[at] && n > 0 && want[n-1].To == at {
					want[n-1].To++
				} else if !covered[at] {
					want = append(want, Span{at, at + 1})
				}
				covered[at] = true
			}
			if got := c.take(s, nil); !slices.Equal(got, want) {
				t.Fatalf("uncovered parts of %v: %v, want %v", s, got, want)
			}
		}
	}
}

// The lists of two keys grow beyond a chunk and beyond the largest hint. If a list moved all of its spans for each new one,
// this test would take many minutes.
func TestCoverSetWithMillionsOfPeriods(t *testing.T) {
	const periods = 1<<offsetBits + 1000
	set := &coverSet{r: newPrices().newResolver(&Query{}), keys: make([]Span, 2)}
	defer set.r.close()
	var parts []Span
	for i := range int64(periods) {
		for key, day := range [2]int64{i, periods - 1 - i} {
			s := Span{2 * day, 2*day + 1}
			if parts = set.take(uint32(key), s, parts[:0]); len(parts) != 1 || parts[0] != s {
				t.Fatalf("uncovered parts of %v: %v (error: %v)", s, parts, set.err)
			}
		}
	}
	for key := range uint32(2) {
		parts = set.take(key, Span{0, 2 * periods}, parts[:0])
		for i := range int64(periods) {
			if len(parts) != periods || parts[i] != (Span{2*i + 1, 2*i + 2}) {
				t.Fatalf("key %d has %d gaps, or gap %d is wrong", key, len(parts), i)
			}
		}
	}
}

// BenchmarkCoverSet adds a million periods that are not adjacent, newest first as a scan does, and then an older
// version of each.
func BenchmarkCoverSet(b *testing.B) {
	const events = 1_000_000
	for _, periods := range []int{10, 100, 10_000, 100_000} {
		b.Run(fmt.Sprint("periods=", periods), func(b *testing.B) {
			var parts []Span
			for b.Loop() {
				set := &coverSet{r: newPrices().newResolver(&Query{}), keys: make([]Span, events/periods)}
				for range 2 {
					for day := int64(periods); day > 0; day-- {
						for key := range set.keys {
							parts = set.take(uint32(key), Span{2 * day, 2*day + 1}, parts[:0])
						}
					}
				}
				set.r.close()
			}
		})
	}
}
